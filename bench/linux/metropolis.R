# Samples a posterior in an interpreted loop.
set.seed(1)
observed <- rnorm(50, mean = 3)
log_density <- function(centre) -sum((observed - centre)^2) / 2
chain <- numeric(400000)
for (step in 2:length(chain)) {
  current <- chain[step - 1]
  proposed <- current + rnorm(1, sd = 0.3)
  is_accepted <- log(runif(1)) < log_density(proposed) - log_density(current)
  chain[step] <- if (is_accepted) proposed else current
}
print(round(mean(chain), 3))
