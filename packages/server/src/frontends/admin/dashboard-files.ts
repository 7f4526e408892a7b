// The static files of the dashboard. They contain no data of the service, so they need no token. All URLs are relative,
// so a proxy may serve the admin port under a path.

import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { ALGORITHMS, MAX_LIMITS } from "tidegate/internal/options";
import { DENIAL_WORDS } from "../../base/words.ts";

const MAIN = new URL("../../../dashboard/main.js", import.meta.url);

const LIBRARIES = {
  preact: import.meta.resolve("preact"),
  "preact/hooks": import.meta.resolve("preact/hooks"),
  htm: import.meta.resolve("htm"),
  uplot: import.meta.resolve("uplot/dist/uPlot.esm.js"),
};

const STYLES = {
  uplot: import.meta.resolve("uplot/dist/uPlot.min.css"),
  layout: new URL("../../../dashboard/layout.css", import.meta.url),
  components: new URL("../../../dashboard/components.css", import.meta.url),
};

/** Files by the path of their request. A path never becomes part of a file name. */
const FILES = new Map<string, string | URL>([
  ...readdirSync(new URL(".", MAIN))
    .filter((name) => name.endsWith(".js"))
    .map((name) => [`/dashboard/${name}`, new URL(name, MAIN)] as const),
  ...Object.entries(LIBRARIES).map(([name, url]) => [`/dashboard/${name}.js`, url] as const),
  ...Object.entries(STYLES).map(([name, url]) => [`/dashboard/${name}.css`, url] as const),
]);

const IMPORT_MAP = JSON.stringify({
  imports: {
    ...Object.fromEntries(Object.keys(LIBRARIES).map((name) => [name, `./dashboard/${name}.js`])),
    "tidegate/internal/options": "./dashboard/constants.js",
    "#words": "./dashboard/constants.js",
  },
});

/** The constants that the pages import from our TypeScript, as a module for the browser. */
const CONSTANTS = `export const ALGORITHMS = ${JSON.stringify(ALGORITHMS)};
export const MAX_LIMITS = ${MAX_LIMITS};
export const DENIAL_WORDS = new Map(${JSON.stringify([...DENIAL_WORDS])});
`;

const STYLE_LINKS = Object.keys(STYLES).map(
  (name) => `<link rel="stylesheet" href="dashboard/${name}.css">`,
);

const DOCUMENT = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Tidegate</title>
<link rel="icon" href="dashboard/icon.svg">
${STYLE_LINKS.join("\n")}
<script type="importmap">${IMPORT_MAP}</script>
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
    // Browsers accept an import map only inline.
    `script-src 'self' 'sha256-${createHash("sha256").update(IMPORT_MAP).digest("base64")}'`,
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

const answer = (status: number, type: string, body: string) => {
  return { status, type: `${type}; charset=utf-8`, body, headers: HEADERS };
};

/** Each file is read once. All requests share its answer, and so its compressed form. */
const ANSWERS = new Map([
  ["/", Promise.resolve(answer(200, "text/html", DOCUMENT))],
  ["/dashboard/icon.svg", Promise.resolve(answer(200, "image/svg+xml", ICON))],
  ["/dashboard/constants.js", Promise.resolve(answer(200, "text/javascript", CONSTANTS))],
]);

/** Returns the answer to a GET of "/" or of a path below "/dashboard/". */
export async function readDashboardFile(path: string) {
  if (ANSWERS.has(path)) return ANSWERS.get(path)!;
  const file = FILES.get(path);
  if (file === undefined)
    return answer(404, "text/plain", "Unknown path. The dashboard is at /.\n");
  const type = path.endsWith(".css") ? "text/css" : "text/javascript";
  const read = readFile(new URL(file), "utf8").then((body) => answer(200, type, body));
  ANSWERS.set(path, read);
  // The next request tries again.
  read.catch(() => ANSWERS.delete(path));
  return read;
}
