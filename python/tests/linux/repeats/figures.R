# Random jitter, the date and fonts, through three graphics devices.
library(ggplot2)
figure <- ggplot(mtcars, aes(wt, mpg)) + geom_jitter() + ggtitle(paste("µ", Sys.time()))
ggsave("plain.pdf", figure, width = 4, height = 3)
ggsave("cairo.pdf", figure, cairo_pdf, width = 4, height = 3)
ggsave("figure.png", figure, width = 4, height = 3, dpi = 72)
