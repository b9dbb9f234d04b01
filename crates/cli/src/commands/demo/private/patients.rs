//! Invents the patients of one hospital.

use client::{Failure, machine, text};
use identity::Digest;

/// Effects on the log odds of a relapse: of one year, and of each stage.
pub(super) const AGE_EFFECT: f64 = 0.04;
pub(super) const STAGE_EFFECTS: [f64; 3] = [0.0, 0.7, 1.5];
const INTERCEPT: f64 = -4.0;
const STAGES: [&str; 3] = ["I", "II", "III"];

pub(super) struct Patients {
    /// A random text that begins each of these names, and occurs nowhere else.
    pub(super) name_prefix: String,
    pub(super) rows: Vec<Patient>,
}

pub(super) struct Patient {
    pub(super) age: f64,
    stage: usize,
    relapsed: bool,
}

impl Patients {
    /// Only the names differ between runs.
    pub(super) fn generate(count: usize) -> Result<Self, Failure> {
        let patient = |number: usize| {
            let random =
                Digest::of("polity demo patient", &[&count.to_le_bytes(), &number.to_le_bytes()]);
            let uniform = |at: usize| (f64::from(random.as_bytes()[at]) + 0.5) / 256.0;
            let age = (28.0 + 33.0 * (uniform(0) + uniform(1))).round();
            let stage = (uniform(2) * 2.5) as usize;
            let odds = (INTERCEPT + AGE_EFFECT * age + STAGE_EFFECTS[stage]).exp();
            Patient { age, stage, relapsed: uniform(3) < odds / (1.0 + odds) }
        };
        let name_prefix = format!("Patient-{}", text::short_id(machine::nonce()?));
        Ok(Self { name_prefix, rows: (0..count).map(patient).collect() })
    }

    pub(super) fn to_csv(&self) -> String {
        let mut csv = String::from("name,age,stage,relapsed\n");
        for (number, Patient { age, stage, relapsed }) in self.rows.iter().enumerate() {
            let (stage, relapsed) = (STAGES[*stage], u8::from(*relapsed));
            csv += &format!("{}-{number},{age},{stage},{relapsed}\n", self.name_prefix);
        }
        csv
    }
}
