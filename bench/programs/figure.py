"""a figure with four panels, as PNG and PDF"""

import io

import matplotlib.pyplot as plt
import numpy as np

random = np.random.default_rng(1)
figure, panels = plt.subplots(2, 2, figsize=(9, 7), layout="constrained")
panels[0, 0].plot(random.normal(size=(2_000, 5)).cumsum(axis=0))
panels[0, 1].scatter(*random.normal(size=(2, 3_000)), s=4, alpha=0.4)
panels[1, 0].hist(random.gamma(3, size=50_000), bins=60)
figure.colorbar(panels[1, 1].imshow(random.random((100, 100))))
for number, panel in enumerate(panels.flat):
    panel.set(title=f"Panel {number}", xlabel="time (s)", ylabel="signal")
for kind in ("png", "pdf"):
    figure.savefig(io.BytesIO(), format=kind, dpi=150)
print(len(figure.axes))
