# Fits mixed models to simulated responses.
library(lme4)
set.seed(1)
fit <- lmer(Reaction ~ Days + (Days | Subject), sleepstudy)
slopes <- sapply(simulate(fit, 100), function(response) fixef(refit(fit, response))[2])
print(round(quantile(slopes, c(0.025, 0.975)), 2))
