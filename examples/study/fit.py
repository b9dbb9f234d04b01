"""Step 2: fits a polynomial trend and a yearly cycle to the early years, and predicts the rest."""

import os
from pathlib import Path

import numpy as np

FIRST_HELD_OUT_YEAR = 1990
HARMONICS = (1, 2)

degree = int(os.environ["degree"])  # noqa: SIM112 (from --param)
files = sorted(Path("cleaned").glob("*/monthly.csv"))
year, month, co2 = np.vstack([np.loadtxt(file, delimiter=",", skiprows=1) for file in files]).T
time = year + (month - 0.5) / 12
held_out = year >= FIRST_HELD_OUT_YEAR

# Powers of decades around the middle keep the least-squares problem well conditioned.
powers = np.vander((time - time[~held_out].mean()) / 10, degree + 1)
waves = [wave(2 * np.pi * k * time) for k in HARMONICS for wave in (np.sin, np.cos)]
design = np.column_stack([powers, *waves])
coefficients = np.linalg.lstsq(design[~held_out], co2[~held_out])[0]

trend = powers @ coefficients[: degree + 1]
np.savetxt(
    "fit.csv",
    np.column_stack([time, co2, trend, co2 - design @ coefficients, held_out]),
    fmt="%.3f,%.2f,%.3f,%.3f,%d",
    header="time,co2_ppm,trend_ppm,residual_ppm,held_out",
    comments="",
)
