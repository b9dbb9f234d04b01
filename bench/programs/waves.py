"""a wave on a grid, and its Fourier spectrum"""

import numpy as np

x, y = np.meshgrid(*2 * [np.linspace(-1, 1, 256)])
now = np.exp(-80 * (x**2 + y**2)) * np.cos(20 * x)
before = now.copy()
power = np.zeros((256, 129))
for step in range(900):
    inner = now[1:-1, 1:-1]
    curvature = now[2:, 1:-1] + now[:-2, 1:-1] + now[1:-1, 2:] + now[1:-1, :-2] - 4 * inner
    before[1:-1, 1:-1] = 2 * inner - before[1:-1, 1:-1] + 0.2 * curvature
    now, before = before, now
    if step % 5 == 0:
        power += np.abs(np.fft.rfft2(now * np.sin(x + step))) ** 2
print(f"{power.sum():.6g}")
