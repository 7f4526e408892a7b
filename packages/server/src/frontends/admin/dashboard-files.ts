// The static files of the dashboard. They contain no data of the service, so they need no token. All URLs are relative,
// so a proxy may serve the admin port under a path.

import { bundleDashboard } from "./dashboard-bundle.ts";

const DOCUMENT = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Tidegate</title>
<link rel="icon" href="dashboard/icon.svg">
<link rel="stylesheet" href="dashboard/main.css">
<script type="module" src="dashboard/main.js"></script>
<body><noscript>The dashboard needs JavaScript.</noscript></body>
</html>
`;

const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32">
<rect width="32" height="32" rx="8" fill="#0b7285"/>
<path d="M5 13q2.5-4 5.5 0t5.5 0h11M5 20q2.5-4 5.5 0t5.5 0h11M18 7v18"
fill="none" stroke="#fff" stroke-width="2.2" stroke-linecap="round"/>
</svg>`;

const HEADERS = {
  "Content-Security-Policy": [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join("; "),
  "X-Content-Type-Options": "nosniff",
  "Referrer-Policy": "same-origin",
};

const toFile = (status: number, type: string, body: string) => {
  return { status, type: `${type}; charset=utf-8`, body, headers: HEADERS };
};

type StaticFile = ReturnType<typeof toFile>;

const PAGE = toFile(200, "text/html", DOCUMENT);
const ICON_FILE = toFile(200, "image/svg+xml", ICON);

/** The page is bundled once. All requests share its files, and so their compressed forms. */
let bundle: Promise<{ script: StaticFile; styles: StaticFile }> | undefined;

/** Returns the response to a GET of "/" or of a path below "/dashboard/". */
export async function readDashboardFile(path: string): Promise<StaticFile> {
  switch (path) {
    case "/":
      return PAGE;
    case "/dashboard/icon.svg":
      return ICON_FILE;
    case "/dashboard/main.js":
      return (await loadBundle()).script;
    case "/dashboard/main.css":
      return (await loadBundle()).styles;
    default:
      return toFile(404, "text/plain", "Unknown path. The dashboard is at /.\n");
  }
}

function loadBundle() {
  bundle ??= bundleDashboard().then(
    ({ script, styles }) => ({
      script: toFile(200, "text/javascript", script),
      styles: toFile(200, "text/css", styles),
    }),
    (error) => {
      // The next request tries again.
      bundle = undefined;
      throw error;
    },
  );
  return bundle;
}
