# Draws a figure with facets, as PDF and as PNG.
library(ggplot2)
figure <- ggplot(diamonds[1:20000, ], aes(carat, price, colour = color)) +
  geom_point(alpha = 0.3) +
  facet_wrap(~cut)
for (extension in c(".pdf", ".png")) {
  ggsave(tempfile(fileext = extension), figure, width = 8, height = 6, dpi = 150)
}
print(nrow(figure$data))
