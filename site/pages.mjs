// Copies the pages for the generator: docs/README.md, and all files that its links lead to. The pages are written to
// be read in the repository, so they link to source files and folders too. Each of these becomes a page.

import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, posix } from "node:path";
import { root } from "../scripts/shared/packages.mjs";

const CONTENTS = "docs/README.md";
const CODE_OR_LINK =
  /^( *```\w*)([^\n]*)(\n.*?^ *```$)|\[([^[\]]*)\]\((?![a-z]+:)([^)#\s]+)(#[^)]*)?\)/gms;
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

export function copyPages(directory) {
  rmSync(directory, { recursive: true, force: true });
  // The loop also visits the paths that it adds.
  const paths = new Set([CONTENTS]);
  for (const path of paths) {
    const file = join(directory, sitePath(path));
    mkdirSync(dirname(file), { recursive: true });
    if (PICTURE.test(path)) copyFileSync(join(root, path), file);
    else if (path.endsWith(".md")) writeFileSync(file, convert(path, read(path), paths));
    else if (statSync(join(root, path)).isDirectory())
      writeFileSync(file, convert(path, listFolder(path), paths));
    else writeFileSync(file, showSource(path));
  }
}

function sitePath(path) {
  const place = path.startsWith("docs/") ? path.slice("docs/".length) : `repository/${path}`;
  if (PICTURE.test(place)) return place;
  return `${place
    .replace(/README\.md$/, "index")
    .replace(/\.md$/, "")
    .replaceAll(".", "-")
    .toLowerCase()}.md`;
}

/** Rewrites links, and adds their targets to `paths`. Of the flags of a code block, only the file name is shown. */
function convert(path, markdown, paths) {
  return markdown.replace(CODE_OR_LINK, (...match) => {
    const [, fence, flags, code, text, link, anchor = ""] = match;
    if (fence !== undefined) {
      const title = / file=(\S+)/.exec(flags)?.[1] ?? / (output)/.exec(flags)?.[1];
      return `${fence}${title === undefined ? "" : ` title="${title}"`}${code}`;
    }
    const target = posix.join(posix.dirname(path), link).replace(/\/$/, "");
    // Tests are many, and only useful in a clone.
    if (/(^|\/)(test|node_modules)(\/|$)/.test(target)) return `${text} (\`${target}\`)`;
    paths.add(target);
    return `[${text}](./${posix.relative(posix.dirname(sitePath(path)), sitePath(target))}${anchor})`;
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
