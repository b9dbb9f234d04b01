# Estimates how much warmer Newark is than Kennedy, at each hour of the day.
library(lme4)
library(ggplot2)
source("code/helpers.R")

both <- merge(
  read.csv("data/clean/EWR.csv"), read.csv("data/clean/JFK.csv"),
  by = c("day", "hour"), suffixes = c("_ewr", "_jfk")
)
both$gap_c <- both$temp_c_ewr - both$temp_c_jfk

# The hours of one day share its weather.
fit <- lmer(gap_c ~ 0 + factor(hour) + (1 | day), both)
estimates <- round(coef(summary(fit)), 2)
gaps <- data.frame(hour = 0:23, gap_c = estimates[, "Estimate"], se_c = estimates[, "Std. Error"])
write_table(gaps, "tables/gaps.csv")

figure <- ggplot(gaps, aes(hour, gap_c)) +
  geom_jitter(data = both, height = 0, colour = "grey70", size = 0.5) +
  geom_pointrange(aes(ymin = gap_c - 2 * se_c, ymax = gap_c + 2 * se_c)) +
  labs(x = "Hour of the day", y = "Newark minus Kennedy (°C)") +
  theme_minimal()
dir.create("figures", showWarnings = FALSE)
ggsave("figures/gaps.png", figure, width = 6, height = 4, dpi = 150, bg = "white")
