# Fits a logistic regression to principal components.
set.seed(1)
features <- matrix(rnorm(20000 * 300), ncol = 300)
outcome <- rbinom(nrow(features), 1, plogis(rowSums(features[, 1:5])))
components <- prcomp(features, rank. = 80)$x
print(round(deviance(glm(outcome ~ components, family = binomial))))
