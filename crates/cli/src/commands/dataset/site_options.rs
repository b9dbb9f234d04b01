//! The options that choose the sites and aggregators of a question.

use api::datasets::SiteChoice;

#[derive(Debug, clap::Args)]
pub(super) struct SiteOptions {
    /// Use only this owner or node; can be repeated. Default: all that offer the dataset
    #[arg(long, value_name = "OWNER", help_heading = "Sites")]
    site: Vec<String>,
    /// Leave out this owner or node; can be repeated
    #[arg(long, value_name = "OWNER", help_heading = "Sites")]
    without: Vec<String>,
    /// An owner that adds up the shares; give two or three. Default: two of the sites
    #[arg(long, value_name = "OWNER", help_heading = "Sites")]
    aggregator: Vec<String>,
}

impl SiteOptions {
    pub(super) fn choice(&self) -> SiteChoice {
        SiteChoice {
            sites: self.site.iter().cloned().collect(),
            without: self.without.iter().cloned().collect(),
            aggregators: self.aggregator.iter().cloned().collect(),
            partial: false,
        }
    }
}
