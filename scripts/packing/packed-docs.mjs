// Writes the README.md of a package from its npm-readme.md, whose links work only in the repository. In a release, they
// lead to the repository at its tag. Otherwise they lead to a copy of docs/ in the package tidegate.

import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, posix, sep } from "node:path";
import { root } from "../setup/packages.mjs";
import { replaceLinks } from "./markdown-links.mjs";

const LIBRARY = "packages/tidegate";
const COPY = `${LIBRARY}/dist`;

/** The pages for contributors would be a fifth of the package's files. */
const isCopied = (path) => /^docs\/(?!contributing|design)/.test(path);

const read = (path) => readFileSync(join(root, path), "utf8");

/** @param directory the package, such as "packages/server". */
export function writePackedDocs(directory, environment) {
  const { repository } = JSON.parse(read(`${directory}/package.json`));
  const address = releaseAddress(repository, environment);
  const source = `${directory}/npm-readme.md`;
  const readme = `${directory}/README.md`;
  if (address !== undefined) return writePage(source, readme, (path) => `${address}/${path}`);
  // Installed, the packages are neighbours too, and the library's folder has the same name.
  writePage(source, readme, inCopy(readme));
  // The container image is built without the pages.
  if (directory === LIBRARY && existsSync(join(root, "docs"))) copyDocs();
}

/** A workflow of another repository may pack a clone, so the package must name the workflow's repository too. */
function releaseAddress(repository, environment) {
  const isOwn = JSON.stringify(repository ?? "").includes(environment.GITHUB_REPOSITORY);
  return isOwn ? repositoryUrl(environment) : undefined;
}

/** In a workflow, returns the address below which the files of its repository are. */
export function repositoryUrl({ GITHUB_SERVER_URL, GITHUB_REPOSITORY, GITHUB_REF_NAME }) {
  if (!GITHUB_SERVER_URL || !GITHUB_REPOSITORY || !GITHUB_REF_NAME) return undefined;
  return `${GITHUB_SERVER_URL}/${GITHUB_REPOSITORY}/blob/${GITHUB_REF_NAME}`;
}

function copyDocs() {
  for (const name of readdirSync(join(root, "docs"), { recursive: true })) {
    const path = `docs/${name.replaceAll(sep, "/")}`;
    if (!isCopied(path)) continue;
    const copy = `${COPY}/${path}`;
    if (path.endsWith(".md")) writePage(path, copy, inCopy(copy));
    else if (/\.(svg|png)$/.test(path)) cpSync(join(root, path), join(root, copy));
  }
}

/** Returns a function that gives the way from a page to the copy of a file, if there is a copy. */
function inCopy(page) {
  return (path) =>
    isCopied(path) && /^[^.]*(\.(md|svg|png))?$/.test(path)
      ? posix.relative(posix.dirname(page), `${COPY}/${path}`)
      : undefined;
}

/** A link for which `targetOf` returns nothing becomes text. */
function writePage(source, page, targetOf) {
  const markdown = replaceLinks(source, read(source), ({ text, path, anchor }) => {
    const target = targetOf(path);
    return target === undefined
      ? `${text} (\`${path}\` in the repository)`
      : `[${text}](${target}${anchor})`;
  });
  mkdirSync(dirname(join(root, page)), { recursive: true });
  writeFileSync(join(root, page), markdown);
}
