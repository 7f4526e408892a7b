// Finds the first segment of a request's path, by which proxies are usually configured.

/** Bounds the memory of a map that has segments in its keys. */
const MAX_LENGTH = 64;

const ORIGIN_OR_QUERY = /^\w+:\/\/[^/?#]*|[?#].*/gs;
const ESCAPED_ASCII = /%[0-7][\da-f]/gi;

/**
 * Reads the path as nginx does to choose a location, so "/api/..%2Fhealth" has "health".
 * @param target a path with its query, or a whole URL.
 */
export function readFirstSegment(target: string): string {
  const path = target.replace(ORIGIN_OR_QUERY, "").replace(ESCAPED_ASCII, decodeURIComponent);

  const segments: string[] = [];
  for (const segment of path.split("/")) {
    if (segment === "..") segments.pop();
    else if (segment !== "" && segment !== ".") segments.push(segment);
  }
  return (segments[0] ?? "").slice(0, MAX_LENGTH);
}
