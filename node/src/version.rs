//! Version and build.

macro_rules! version {
    () => {
        concat!("0.35.1+tocsin.", env!("CARGO_PKG_VERSION"))
    };
}

/// The version that clients see: the Alertmanager version whose behaviour Tocsin has, then Tocsin's own.
pub const VERSION: &str = version!();

/// The name by which receivers know who sends.
pub(crate) const USER_AGENT: &str = concat!("Alertmanager/", version!());

/// The fields of `versionInfo` and of the metric `alertmanager_build_info`.
pub(crate) struct Build {
    pub(crate) branch: &'static str,
    pub(crate) date: &'static str,
    pub(crate) user: &'static str,
    pub(crate) go_version: &'static str,
    pub(crate) version: &'static str,
}

/// This build. `goVersion` is empty, since clients expect a string.
pub(crate) const BUILD: Build = Build {
    branch: "HEAD",
    date: match option_env!("TOCSIN_BUILD_DATE") {
        Some(date) => date,
        None => "",
    },
    user: "tocsin",
    go_version: "",
    version: VERSION,
};
