"""Step 3: compares the fits in a table and two figures."""

from pathlib import Path

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.axes import Axes

# The colours of Okabe and Ito, which colour-blind readers can tell apart.
TRENDS = {
    1: ("linear", "#E69F00"),
    2: ("quadratic", "#0072B2"),
    3: ("cubic", "#009E73"),
    4: ("quartic", "#CC79A7"),
}

fits = {
    degree: np.genfromtxt(f"fits/degree={degree}/fit.csv", delimiter=",", names=True)
    for degree in TRENDS
}
time = fits[1]["time"]
held_out = fits[1]["held_out"] == 1


def plot_fits(column: str, title: str, label: str) -> Axes:
    """Starts a figure with one line for each fit, and shades the held-out years."""
    axes = plt.figure(figsize=(6, 3.6), dpi=150).add_axes((0.11, 0.13, 0.86, 0.77))
    axes.axvspan(time[held_out][0], time[-1], color="0.94", linewidth=0)
    above = axes.get_xaxis_transform()
    axes.text(time[held_out].mean(), 0.03, "held out", color="0.35", ha="center", transform=above)
    for degree, (name, colour) in TRENDS.items():
        axes.plot(time, fits[degree][column], color=colour, linewidth=1.2, label=name)
    axes.set(xlabel="Year", ylabel=label, xlim=(time[0], time[-1]))
    axes.set_title(title, loc="left", y=1.02)
    axes.spines[["top", "right"]].set_visible(False)
    return axes


with Path("table1.csv").open("w") as table:
    print("trend,rmse_fitted_ppm,rmse_held_out_ppm", file=table)
    for degree, (name, _) in TRENDS.items():
        squares = fits[degree]["residual_ppm"] ** 2
        fitted, predicted = (np.sqrt(squares[months].mean()) for months in (~held_out, held_out))
        print(f"{name},{fitted:.2f},{predicted:.2f}", file=table)

plt.rcParams.update({"font.size": 9, "legend.frameon": False, "legend.loc": "upper left"})

axes = plot_fits("trend_ppm", "Carbon dioxide at Mauna Loa, and four trends", "CO₂ (ppm)")
axes.plot(time, fits[1]["co2_ppm"], color="0.3", linewidth=0.6, label="monthly mean", zorder=1.5)
axes.legend()
plt.savefig("figure1.png")

axes = plot_fits("residual_ppm", "A close fit is not a good forecast", "Observed minus model (ppm)")
axes.axhline(0, color="0.3", linewidth=0.6, zorder=1.5)
axes.legend(ncols=2)
plt.savefig("figure2.png")
