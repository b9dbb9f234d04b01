"""Functions of numpy that have other code for AVX-512, on draws without a seed."""

import numpy as np

x = np.random.default_rng().normal(size=(200, 200))
np.savez(
    "arrays.npz",
    elementary=[np.exp(x), np.tanh(x), np.arctan(x), np.abs(x) ** 0.3],
    ties=np.argsort(x.round()),
    product=x @ x,
    singular=np.linalg.svd(x)[1],
    spectrum=np.fft.rfft(x),
)
