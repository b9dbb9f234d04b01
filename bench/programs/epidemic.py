"""fitting a differential equation with scipy"""

import numpy as np
from scipy.integrate import solve_ivp
from scipy.optimize import curve_fit


def infected(days: np.ndarray, contact: float, recovery: float) -> np.ndarray:
    """The share of infected people in the SIR model."""

    def change(_: float, people: np.ndarray) -> list[float]:
        new = contact * people[0] * people[1]
        return [-new, new - recovery * people[1]]

    solution = solve_ivp(change, (0, days[-1]), [0.999, 0.001], t_eval=days, rtol=1e-8)
    return np.asarray(solution.y[1])


days = np.arange(120.0)
random = np.random.default_rng(1)
fits = []
for _ in range(12):
    observed = infected(days, 0.3, 0.1) + random.normal(0, 0.005, days.size)
    fits.append(curve_fit(infected, days, observed, p0=[0.4, 0.15])[0])
print(np.mean(fits, axis=0).round(3))
