// Copies the pages for the generator: the landing page, and the pages for users that its links lead to. The pages are
// written to be read in the repository, so they also link to designs, measurements and source files. These are no
// pages of the site: their links lead to the repository. If its address is unknown, they lead to a plain copy. A link
// such as [`Telemetry`](…/telemetry.ts), from an export to its source file, leads to the reference.

import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, posix } from "node:path";
import { replaceLinks } from "../scripts/packing/markdown-links.mjs";
import { repositoryUrl } from "../scripts/packing/packed-docs.mjs";
import { root } from "../scripts/setup/packages.mjs";

const CONTENTS = "docs/README.md";
const LANDING = "site/landing.md";
const PLACES = {
  [LANDING]: "index.md",
  [CONTENTS]: "contents.md",
  "docs/reference.md": "reference/index.md",
};
const PAGE =
  /^(docs\/(?!contributing|design|measurements).*|site\/landing|SECURITY|CHANGELOG)\.md$/;
const TABS = /<!-- tabs -->\n(.*?)<!-- end of the tabs -->/gs;
/** Rspress indexes a page as MDX if it can, and then skips all text inside HTML. MDX has no such comments. */
const NO_MDX = "\n<!-- Markdown -->\n";
const OF_TOOLS = /^(\..*|node_modules|dist|coverage|venv|__pycache__)$/;
const PICTURE = /\.(svg|png)$/;

const read = (path) => readFileSync(join(root, path), "utf8");

/** Returns the sidebar: a group for each heading of docs/README.md, with the links that begin its list items. */
export function readSidebar() {
  const [, ...sections] = read(CONTENTS).split(/^## /m);
  return sections.map((section, index) => ({
    text: section.split("\n")[0],
    collapsible: true,
    collapsed: index > 0,
    items: [...section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm)].map(([, text, target]) => {
      return {
        text,
        link: `/${sitePath(posix.join("docs", target)).replace(/(index)?\.md$/, "")}`,
      };
    }),
  }));
}

/** Returns llms.txt, the table of contents for language models. Its links lead to the Markdown of the pages. */
export function readLlmsText(description) {
  const lists = read(CONTENTS)
    .match(/^## .*\n\n(- .*\n)+/gm)
    .join("\n");
  const link = ({ text, path }) => `[${text}](${sitePath(path)})`;
  // The format has a colon between a link and its note.
  const items = lists.replace(/^- \[(.+?)\](\(.+?\))([^:\n]+)/gm, "- [$1$3]$2");
  return `# Tidegate\n\n> ${description}\n\n${replaceLinks(CONTENTS, items, link)}`;
}

export function copyPages(directory, reference, environment) {
  const address = repositoryUrl(environment);
  // The loop also visits the paths that it adds.
  const paths = new Set([LANDING]);
  for (const path of paths) {
    const file = join(directory, isOnSite(path) ? sitePath(path) : `public/${copyPath(path)}`);
    mkdirSync(dirname(file), { recursive: true });
    if (PAGE.test(path))
      writeFileSync(file, convert(path, readPage(path), { paths, reference, address }) + NO_MDX);
    else if (PICTURE.test(path)) copyFileSync(join(root, path), file);
    else writeFileSync(file, showFile(path, paths));
  }
}

const isOnSite = (path) => PAGE.test(path) || PICTURE.test(path);
const copyPath = (path) => `files/${path.replaceAll(".", "-")}.html`;

function readPage(path) {
  if (path === LANDING) return readLanding();
  if (path === CONTENTS || path === "CHANGELOG.md")
    return `---\nsearch: false\n---\n\n${read(path)}`;
  return read(path).replace(TABS, (_, sections) => {
    const tabs = sections.replace(/^(## .*\n)/gm, '</div>\n\n$1\n<div class="tab">\n');
    return `<div class="tabs">\n${tabs.replace("</div>", "")}</div>\n</div>`;
  });
}

function readLanding() {
  const [, section] = /^# .*?\n(.*?)^## /ms.exec(read("docs/install.md"));
  const link = ({ text, path, anchor }) => `[${text}](../${path}${anchor})`;
  const install = replaceLinks("docs/install.md", section, link);
  const page = read(LANDING).replace(
    "<!-- the first section of docs/install.md -->",
    () => install,
  );
  return `---\npageType: doc-wide\nsidebar: false\noutline: false\nfooter: false\n---\n\n${page}`;
}

function sitePath(path) {
  if (Object.hasOwn(PLACES, path)) return PLACES[path];
  const place = path.startsWith("docs/") ? path.slice("docs/".length) : `repository/${path}`;
  if (PICTURE.test(place)) return place;
  return `${place
    .replace(/README\.md$/, "index")
    .replace(/\.md$/, "")
    .replaceAll(".", "-")
    .toLowerCase()}.md`;
}

/** Rewrites links, and adds their targets to `paths`. */
function convert(page, markdown, { paths, reference, address }) {
  const from = (target) => `./${posix.relative(posix.dirname(sitePath(page)), target)}`;
  return replaceLinks(page, markdown, ({ text, path, anchor }) => {
    const generated = reference.pageOf(text.replaceAll("`", ""), path);
    if (generated !== undefined) return `[${text}](${from(generated)}${anchor})`;
    if (page === "docs/reference.md" && path.endsWith(".ts"))
      throw new Error(`${page}: ${path} declares no export ${text}. Correct the link.`);
    if (!isOnSite(path) && address !== undefined) return `[${text}](${address}/${path}${anchor})`;
    paths.add(path);
    if (isOnSite(path)) return `[${text}](${from(sitePath(path))}${anchor})`;
    // With `target`, the browser loads the file, and the router of the site does not look for a page.
    return `<a href="/${copyPath(path)}${anchor}" target="_blank">${text}</a>`;
  });
}

/** Returns a folder as a list of links, and a file as plain text with the anchors of its headings. */
function showFile(path, paths) {
  const lines = statSync(join(root, path)).isDirectory()
    ? listFolder(path, paths)
    : read(path)
        .replaceAll("&", "&amp;")
        .replaceAll("<", "&lt;")
        .replace(/^#+ (.*)/gm, (line, title) => `<b id="${anchorOf(title)}">${line}</b>`);
  const head = `<!doctype html><meta charset="utf-8"><link rel="icon" href="/icon.svg"><title>${path}</title>`;
  return `${head}<p>${path} in the repository</p><pre style="white-space: pre-wrap">${lines}</pre>`;
}

function listFolder(folder, paths) {
  const names = readdirSync(join(root, folder)).filter(
    (name) => !OF_TOOLS.test(name) && !PICTURE.test(name),
  );
  for (const name of names) paths.add(`${folder}/${name}`);
  return names.map((name) => `<a href="/${copyPath(`${folder}/${name}`)}">${name}</a>`).join("\n");
}

function anchorOf(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\w\s-]/g, "")
    .replaceAll(" ", "-");
}
