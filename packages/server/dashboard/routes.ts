// The URLs of the pages. Each is a fragment, such as `#/policy?name=api&last=1h`, so the service has a single document.

const RANGE_PARAMETERS = ["from", "to", "last", "at"];

export function parseRoute(hash: string) {
  const [path = ""] = hash.split("?", 1);
  return { page: path.slice("#/".length), query: new URLSearchParams(hash.slice(path.length)) };
}

/**
 * Returns the URL of a page.
 * @param range the parameters of the time range; by default, those of the current page
 */
export function linkTo(
  page: string,
  query: Record<string, string> = {},
  range?: Record<string, string>,
) {
  const pageParameters = Object.entries(query).filter(([name]) => !RANGE_PARAMETERS.includes(name));
  const rangeParameters = range ? Object.entries(range) : currentRangeParameters();
  const search = new URLSearchParams([...pageParameters, ...rangeParameters]).toString();
  return search === "" ? `#/${page}` : `#/${page}?${search}`;
}

/** Returns the URL of the current page with another time range. */
export function linkToRange(range: Record<string, string>) {
  const { page, query } = parseRoute(location.hash);
  return linkTo(page, Object.fromEntries(query), range);
}

function currentRangeParameters() {
  const { query } = parseRoute(location.hash);
  return [...query].filter(([name]) => RANGE_PARAMETERS.includes(name));
}
