"""a Kalman filter: a loop over small arrays"""

import numpy as np

step = np.array([[1.0, 0.1], [0.0, 1.0]])
noise = 0.01 * np.eye(2)
state, covariance = np.zeros(2), np.eye(2)
for measured in np.random.default_rng(1).normal(size=25_000).cumsum():
    state = step @ state
    covariance = step @ covariance @ step.T + noise
    gain = covariance[:, 0] / (covariance[0, 0] + 1)
    state = state + gain * (measured - state[0])
    covariance = covariance - np.outer(gain, covariance[0])
print(state.round(6))
