// Writes the README.md of a package from its npm-readme.md, whose links work only in the repository. In a release, they
// lead to the repository at its tag. Otherwise they lead to a copy of docs/ in the package tidegate.

import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, posix, sep } from "node:path";
import { root } from "../setup/packages.mjs";
import { replaceLinks } from "./markdown-links.mjs";

const LIBRARY = "packages/tidegate";
/** The copy of docs/ goes into this folder. Like all paths here, it starts at the root of the repository. */
const COPY_ROOT = `${LIBRARY}/dist`;

/** @param directory the package, such as "packages/server". */
export function writePackedDocs(directory, environment) {
  const source = `${directory}/npm-readme.md`;
  const readme = `${directory}/README.md`;

  const releaseUrl = findReleaseUrl(directory, environment);
  if (releaseUrl !== undefined) {
    writePage(source, readme, (path) => `${releaseUrl}/${path}`);
    return;
  }

  // A relative link also works after an install, because the packages are siblings in node_modules too.
  writePage(source, readme, (path) => linkToCopy(readme, path));
  // The container image is built without docs/.
  if (directory === LIBRARY && existsSync(join(root, "docs"))) copyDocs();
}

/**
 * Returns undefined unless this is a release: a GitHub workflow of the repository that the package names. If another
 * repository's workflow packs a clone, links to that repository would lead nowhere.
 */
function findReleaseUrl(directory, environment) {
  const url = repositoryUrl(environment);
  if (url === undefined) return undefined;

  // The field is a string, or an object with a URL.
  const { repository = "" } = JSON.parse(read(`${directory}/package.json`));
  return JSON.stringify(repository).includes(environment.GITHUB_REPOSITORY) ? url : undefined;
}

/** In a GitHub workflow, returns the base URL of the files in its repository. */
export function repositoryUrl({ GITHUB_SERVER_URL, GITHUB_REPOSITORY, GITHUB_REF_NAME }) {
  if (!GITHUB_SERVER_URL || !GITHUB_REPOSITORY || !GITHUB_REF_NAME) return undefined;
  return `${GITHUB_SERVER_URL}/${GITHUB_REPOSITORY}/blob/${GITHUB_REF_NAME}`;
}

function copyDocs() {
  const names = readdirSync(join(root, "docs"), { recursive: true });
  const paths = names.map((name) => `docs/${name.replaceAll(sep, "/")}`).filter(isUserDocs);

  for (const path of paths) {
    const copy = `${COPY_ROOT}/${path}`;
    if (path.endsWith(".md")) writePage(path, copy, (target) => linkToCopy(copy, target));
    else if (/\.(svg|png)$/.test(path)) cpSync(join(root, path), join(root, copy));
  }
}

/** Returns the relative link from `page` to the copy of `target`, or undefined if that is not copied. */
function linkToCopy(page, target) {
  // A path without an extension is a folder.
  const isCopiedType = /^[^.]*(\.(md|svg|png))?$/.test(target);
  if (!isUserDocs(target) || !isCopiedType) return undefined;
  return posix.relative(posix.dirname(page), `${COPY_ROOT}/${target}`);
}

/** Copies a page with new links. If `resolveLink` returns undefined for a path, its link becomes plain text. */
function writePage(source, destination, resolveLink) {
  const markdown = replaceLinks(source, read(source), ({ text, path, anchor }) => {
    const url = resolveLink(path);
    return url === undefined
      ? `${text} (\`${path}\` in the repository)`
      : `[${text}](${url}${anchor})`;
  });

  mkdirSync(dirname(join(root, destination)), { recursive: true });
  writeFileSync(join(root, destination), markdown);
}

/** The pages for contributors are left out, because they would be a fifth of the package's files. */
const isUserDocs = (path) => /^docs\/(?!contributing|design)/.test(path);

const read = (path) => readFileSync(join(root, path), "utf8");
