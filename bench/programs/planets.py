"""orbits of planets, with classes and floats"""

import dataclasses
import itertools
import math


@dataclasses.dataclass
class Body:
    """A mass in a plane."""

    mass: float
    x: float
    y: float
    vx: float = 0.0
    vy: float = 0.0

    def attract(self, other: "Body", seconds: float) -> None:
        """Changes the velocities of both."""
        dx, dy = other.x - self.x, other.y - self.y
        factor = seconds / math.sqrt(dx * dx + dy * dy) ** 3
        self.vx += dx * other.mass * factor
        self.vy += dy * other.mass * factor
        other.vx -= dx * self.mass * factor
        other.vy -= dy * self.mass * factor


bodies = [Body(1.0, 0.0, 0.0), *(Body(1e-4, r, 0.0, vy=r**-0.5) for r in (1.0, 2.0, 3.5, 6.0))]
for _ in range(60_000):
    for one, other in itertools.combinations(bodies, 2):
        one.attract(other, 0.001)
    for body in bodies:
        body.x += 0.001 * body.vx
        body.y += 0.001 * body.vy
print(f"{bodies[1].x:.6f} {bodies[1].y:.6f}")
