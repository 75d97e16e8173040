//! The dashboard: one page without external resources.

/// The page, which reads `/status` and `/history`.
pub(crate) const PAGE: &str = concat!(
    include_str!("dashboard/head.html"),
    "<style>",
    include_str!("dashboard/style.css"),
    "</style>",
    include_str!("dashboard/body.html"),
    "<script>",
    include_str!("dashboard/chart.js"),
    include_str!("dashboard/live.js"),
    include_str!("dashboard/page.js"),
    "</script></html>\n",
);

/// The content security policy of the page. It only permits content from the page itself.
pub(crate) const SECURITY_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
     connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
