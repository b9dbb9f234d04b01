//! Parses and resolves what users type for content: a CID, optionally with a path below it.

use super::prefetch::Prefetcher;
use crate::failure::Failure;
use api::NodeApi;
use objects::{Cid, LinkCid, Resolved, Resolver, resolve_relative};
use std::str::FromStr;

/// A CID and the path from there to the meant content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContentPath {
    pub root: LinkCid,
    pub path: Vec<String>,
}

/// What is at the end of a path.
pub struct FoundContent {
    /// Its CID as the link or the user spelled it.
    pub link: LinkCid,
    pub content: Resolved,
}

impl FromStr for ContentPath {
    type Err = String;

    /// Reads `CID`, `CID/path`, `/ipfs/CID/path` and `ipfs://CID/path`.
    fn from_str(text: &str) -> Result<Self, String> {
        let rest = text.strip_prefix("/ipfs/").or_else(|| text.strip_prefix("ipfs://"));
        let mut parts = rest.unwrap_or(text).split('/');
        let root = parts.next().unwrap_or_default();
        let root = root.parse::<LinkCid>().and_then(|root| root.cid().map(|_| root));
        let root = root.map_err(|error| {
            format!("{error}; write a CID, or a path below it, such as bafy…/data/a.csv")
        })?;
        let path =
            resolve_relative(parts.map(str::to_string)).map_err(|error| error.to_string())?;
        Ok(Self { root, path })
    }
}

impl ContentPath {
    /// The last name of the path, or the CID.
    pub fn name(&self) -> String {
        self.path.last().cloned().unwrap_or_else(|| self.root.to_string())
    }

    /// The CID at the end of the path. Without a path the content need not be within reach.
    pub async fn cid<N: NodeApi>(&self, prefetcher: &mut Prefetcher<N>) -> Result<Cid, Failure> {
        match self.path.is_empty() {
            true => self.root.cid().map_err(|error| Failure::usage(error.to_string())),
            false => Ok(self.resolve(prefetcher).await?.content.cid),
        }
    }

    /// Follows the path to the content's first block.
    pub async fn resolve<N: NodeApi>(
        &self,
        prefetcher: &mut Prefetcher<N>,
    ) -> Result<FoundContent, Failure> {
        let wrong = |error: objects::Error| Failure::usage(error.to_string());
        let mut resolver =
            Resolver::of_link(self.root.clone(), self.path.clone()).map_err(wrong)?;
        while let Some(wanted) = resolver.wanted() {
            let block = prefetcher.next(wanted, &[]).await?;
            resolver.give(wanted, block).map_err(wrong)?;
        }
        let link = resolver.links().last().cloned().expect("the root is the first one");
        let content =
            resolver.into_resolved().expect("nothing is wanted at the end of a path only");
        if link.inline().is_some() {
            prefetcher.keep(content.cid, content.bytes.clone());
        }
        Ok(FoundContent { link, content })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_of_content_paths_are_parsed() {
        let cid = "bafkreibm6jg3ux5qumhcn2b3flc3tyu6dmlb4xa7u5bf44yegnrjhc4yeq";
        let parse = |text: &str| text.replace('@', cid).parse::<ContentPath>();
        let path = |text| parse(text).unwrap().path;
        assert!(path("@").is_empty() && path("@/").is_empty() && path("/ipfs/@").is_empty());
        for text in ["@/a/b c", "/ipfs/@/a/b c", "ipfs://@/a/b c/", "@//a/./x/../b c"] {
            assert_eq!(path(text), ["a", "b c"], "{text}");
        }
        assert_eq!(parse("@").unwrap().name(), cid);
        assert_eq!(parse("@/a/b").unwrap().name(), "b");
        let old = "QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG";
        assert_eq!(parse(old).unwrap().name(), old);
        assert!(parse("@/..").unwrap_err().contains("out of its root"));
        for text in ["", "a.csv", "/@", "/ipns/@", "data/@"] {
            assert!(parse(text).unwrap_err().contains("write a CID, or a path below it"), "{text}");
        }
    }
}
