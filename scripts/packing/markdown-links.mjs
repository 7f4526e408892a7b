// Rewrites a page of the repository for another place: the documentation site, or a package.

import { posix } from "node:path";

const CODE_OR_LINK =
  /^( *```\w*)([^\n]*)(\n.*?^ *```$)|\[([^[\]]*)\]\((?![a-z]+:)([^)#\s]+)(#[^)]*)?\)/gms;

/**
 * Replaces each link to a file by the result of `replace({ text, path, anchor })`. Both paths start at the root of the
 * repository. Of the flags of a code block, only the file name stays, as its title.
 */
export function replaceLinks(page, markdown, replace) {
  return markdown.replace(CODE_OR_LINK, (...match) => {
    const [, fence, flags, code, text, link, anchor = ""] = match;
    if (fence !== undefined) {
      const title = / file=(\S+)/.exec(flags)?.[1] ?? / (output)/.exec(flags)?.[1];
      return `${fence}${title === undefined ? "" : ` title="${title}"`}${code}`;
    }
    const path = posix.join(posix.dirname(page), link).replace(/\/$/, "");
    return replace({ text, path, anchor });
  });
}
