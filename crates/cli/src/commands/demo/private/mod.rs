//! `polity demo --private`: a researcher studies the patients of five hospitals, with the commands
//! that users run. The demo then searches what each node received and stored.

mod observations;
mod patients;

use super::{Demo, network::DemoNetwork};
use crate::terminal::out;
use client::{DataDir, Exit, Failure, text, training::CAPTURED_MESSAGES};
use identity::PublicKey;
use observations::Observations;
use patients::{AGE_EFFECT, Patients, STAGE_EFFECTS};
use std::{fs, process::Stdio};
use tokio::process::Command;

const PATIENTS: [usize; 5] = [1_900, 2_600, 1_200, 3_100, 1_500];
const STATISTICS: &str = "dataset stats patients --count --mean age:0..110 --histogram stage=I,II,III --epsilon 0.5 -o out";
const REGRESSION: &str =
    "dataset fit patients logistic --outcome relapsed --features age stage=I,II,III";

struct DemoParty {
    name: String,
    node: PublicKey,
    data: DataDir,
    /// The researcher has none.
    patients: Patients,
}

impl DemoParty {
    fn set_up(data: &DataDir, patients: usize) -> Result<Self, Failure> {
        let captured = data.root().join(CAPTURED_MESSAGES);
        fs::create_dir(&captured).map_err(|error| Failure::file(&captured, &error))?;
        let patients = Patients::generate(patients)?;
        if !patients.rows.is_empty() {
            let file = data.root().join("patients.csv");
            fs::write(&file, patients.to_csv()).map_err(|error| Failure::file(&file, &error))?;
        }
        let node = data.node_key()?.expect("a founder has a node key").public();
        Ok(Self { name: data.settings()?.owner_name(), node, data: data.clone(), patients })
    }

    /// Runs a command in this party's directory, and returns its output.
    async fn run(&self, line: &str, expected: Exit) -> Result<String, Failure> {
        let mut command = Command::new(std::env::current_exe().map_err(Failure::internal)?);
        command.args(line.split(' ')).current_dir(self.data.root());
        command.env("POLITY_DATA", self.data.root()).stdin(Stdio::null()).kill_on_drop(true);
        let done = command.output().await.map_err(Failure::internal)?;
        let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        match done.status.code() == Some(expected.code().into()) {
            true => Ok(output),
            false => Err(Failure::internal(format!("polity {line}: {}\n{output}", done.status))),
        }
    }
}

impl Demo<'_> {
    pub(super) async fn run_private(&self) -> Result<Exit, Failure> {
        self.step("A researcher and five hospitals set up a network, and start their nodes");
        let network = DemoNetwork::found(self.dir, 1 + PATIENTS.len() as u8, 0, "")?;
        let parties = network.homes.iter().zip([0].into_iter().chain(PATIENTS));
        let parties = parties.map(|(data, patients)| DemoParty::set_up(data, patients));
        let parties = parties.collect::<Result<Vec<_>, _>>()?;
        let mut network = network.start()?;
        network.wait().await?;
        self.study(&parties[0], &parties[1..]).await?;
        self.step("All nodes stop. The receipt of the statistics can be verified without them");
        network.stop().await?;
        self.show(&parties[0], "verify out", Exit::Success).await?;
        self.step("What each party could see");
        self.show_observations(&parties)
    }

    async fn study(&self, researcher: &DemoParty, hospitals: &[DemoParty]) -> Result<(), Failure> {
        self.step("Each hospital offers a table of invented patients. The file stays there");
        let add = "dataset add patients patients.csv --epsilon-budget 1 --allow";
        self.run_at_all(hospitals, &format!("{add} {}", researcher.name)).await?;

        self.step("The researcher asks for statistics. Noise hides each individual patient");
        self.show(researcher, STATISTICS, Exit::Success).await?;
        let rows = hospitals.iter().flat_map(|hospital| &hospital.patients.rows);
        let (count, ages) = (rows.clone().count(), rows.map(|row| row.age).sum::<f64>());
        let mean = ages / count as f64;
        self.print_indented(&format!(
            "Only the demo knows the truth: {count} patients, mean age {mean:.2}."
        ));

        self.step("A question beyond the hospitals' privacy budget is refused");
        self.show(researcher, "dataset stats patients --count --epsilon 2", Exit::Refused).await?;

        self.step("The hospitals approve a regression, and the researcher fits it");
        self.run_at_all(
            hospitals,
            "dataset approve patients logistic --columns age,stage,relapsed",
        )
        .await?;
        self.show(researcher, REGRESSION, Exit::Success).await?;
        let [_, second, third] = STAGE_EFFECTS;
        self.print_indented(&format!(
            "The patients were generated with the effects {AGE_EFFECT}, {second} and {third}.\n\
             Training has no noise: hospitals approve it only for askers whom they trust."
        ));
        Ok(())
    }

    async fn show(&self, party: &DemoParty, line: &str, expected: Exit) -> Result<(), Failure> {
        self.print_indented(&format!("{}$ polity {line}", party.name));
        self.print_indented(&party.run(line, expected).await?);
        Ok(())
    }

    async fn run_at_all(&self, hospitals: &[DemoParty], line: &str) -> Result<(), Failure> {
        self.print_indented(&format!("each hospital$ polity {line}"));
        for hospital in hospitals {
            hospital.run(line, Exit::Success).await?;
        }
        Ok(())
    }

    fn show_observations(&self, parties: &[DemoParty]) -> Result<Exit, Failure> {
        let seen = parties.iter().map(|party| Observations::of(party, parties));
        let seen = seen.collect::<Result<Vec<_>, _>>()?;
        self.print_indented(
            "Each node saved the messages that it received about the dataset. The demo has\n\
             decoded them, and searched them and all of the node's files for patients' names.",
        );
        let rows: Vec<_> = seen.iter().map(Observations::cells).collect();
        let head = ["PARTY", "OWN NAMES", "OTHERS' NAMES", "RECEIVED", "CONTENT"];
        self.out.data(&seen, || {
            out::table(&head, &rows).lines().flat_map(|line| ["  ", line, "\n"]).collect()
        })?;
        if let Some(example) = seen.iter().find_map(Observations::example_share) {
            self.print_indented(&example);
        }
        self.print_indented(
            "One share is random. Only both aggregators of a question together could compute\n\
             a hospital's sums, so each hospital must trust one of them.",
        );
        match seen.iter().find(|seen| seen.other_names > 0) {
            Some(seen) => Err(Failure::new(
                Exit::Unverified,
                format!("{} saw another party's patients", seen.party),
            )),
            None => Ok(Exit::Success),
        }
    }

    pub(super) fn print_private_next_steps(&self, is_kept: bool) {
        let (verb, dir) = (if is_kept { "keeps" } else { "removes" }, text::path(self.dir));
        self.step(&format!("Done. The demo {verb} {dir}. What to run next"));
        self.print_indented(
            "polity dataset --help               the same with your own tables\n\
             polity key show --listen 4870       your own keys, to found a network",
        );
    }
}
