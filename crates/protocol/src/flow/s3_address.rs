//! Splits the address of a bucket, for the connectors of flows and for storage tiers.

use super::S3Address;

/// In the endpoint of a store that wants the bucket in the host name.
const BUCKET_IN_HOST: &str = "://{bucket}.";

impl S3Address {
    /// The name of the bucket, and the prefix of its keys.
    ///
    /// # Errors
    /// What is wrong with the URL, the keys or the region, and how to correct it.
    pub fn bucket_and_prefix(&self) -> Result<(&str, &str), &'static str> {
        let path = self.url.strip_prefix("s3://").unwrap_or_default();
        let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
        let is_name =
            name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
        if name.is_empty() || !is_name || !Self::is_addressable(path) {
            return Err("The URL names no bucket or prefix. Write s3://BUCKET/PREFIX.");
        }
        if self.access_key.is_some() && self.secret_key.is_none() {
            return Err("Give both an access key and a secret key, or none for a public bucket.");
        }
        if self.region.is_empty() {
            return Err("The region is empty. Most stores other than AWS take us-east-1.");
        }
        Ok((name, prefix))
    }

    /// Whether requests name the bucket in the host, and not in the path.
    pub fn has_bucket_in_host(&self) -> bool {
        self.endpoint.contains(BUCKET_IN_HOST)
    }

    /// The endpoint without the placeholder for the bucket.
    pub fn server_url(&self) -> String {
        self.endpoint.replace(BUCKET_IN_HOST, "://")
    }

    /// Whether a URL can name the object. It cannot have `.` or `..` between slashes.
    pub fn is_addressable(key: &str) -> bool {
        !key.split('/').any(|segment| matches!(segment, "." | ".."))
    }
}
