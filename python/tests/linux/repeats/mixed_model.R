# A mixed model, and a bootstrap without a seed, to the last bit.
library(lme4)
fit <- lmer(Reaction ~ Days + (Days | Subject), sleepstudy)
cat(sprintf("%a\n", c(fixef(fit), logLik(fit), bootMer(fit, fixef, nsim = 3)$t)))
saveRDS(ranef(fit), "effects.rds")
