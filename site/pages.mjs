// Copies the pages for the generator: the landing page, and all files that its links lead to. The pages are written to
// be read in the repository, so they link to source files and folders too. Each of these becomes a page. But a link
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
import { root } from "../scripts/setup/packages.mjs";

const CONTENTS = "docs/README.md";
const LANDING = "site/landing.md";
const PLACES = {
  [LANDING]: "index.md",
  [CONTENTS]: "contents.md",
  "docs/reference.md": "reference/index.md",
};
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

export function copyPages(directory, reference) {
  // The loop also visits the paths that it adds.
  const paths = new Set([LANDING]);
  for (const path of paths) {
    const file = join(directory, sitePath(path));
    const write = (markdown) => writeFileSync(file, convert(path, markdown, paths, reference));
    mkdirSync(dirname(file), { recursive: true });
    if (PICTURE.test(path)) copyFileSync(join(root, path), file);
    else if (path === LANDING) write(readLanding());
    else if (path.endsWith(".md")) write(read(path));
    else if (statSync(join(root, path)).isDirectory()) write(listFolder(path));
    else writeFileSync(file, showSource(path));
  }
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
function convert(page, markdown, paths, reference) {
  return replaceLinks(page, markdown, ({ text, path, anchor }) => {
    // Tests are many, and only useful in a clone.
    if (/(^|\/)(test|node_modules)(\/|$)/.test(path)) return `${text} (\`${path}\`)`;
    const generated = reference.pageOf(text.replaceAll("`", ""), path);
    if (generated === undefined && page === "docs/reference.md" && path.endsWith(".ts"))
      throw new Error(`${page}: ${path} declares no export ${text}. Correct the link.`);
    if (generated === undefined) paths.add(path);
    const target = generated ?? sitePath(path);
    return `[${text}](./${posix.relative(posix.dirname(sitePath(page)), target)}${anchor})`;
  });
}

function listFolder(path) {
  const items = readdirSync(join(root, path)).map((name) => {
    const title = name.endsWith(".md") ? /^# (.*)/.exec(read(`${path}/${name}`))[1] : name;
    return `- [${title}](${posix.basename(path)}/${name})`;
  });
  return `# ${path}\n\n${items.join("\n")}\n`;
}

function showSource(path) {
  const language = /\.(ts|js|json|yaml|proto|sh|py|go|html)$/.exec(path)?.[1] ?? "text";
  const block = `~~~~${language} title="${path}"\n${read(path)}~~~~`;
  return `---\nsearch: false\n---\n\n# ${posix.basename(path)}\n\n${block}\n`;
}
