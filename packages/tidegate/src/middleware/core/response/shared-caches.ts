// The RateLimit headers describe one caller. A CDN that stores the response would show them to everybody, and clients
// that obey them would wait for a stranger's limit. So a response for shared caches goes without them. Marking it as
// private instead would switch the application's caching off.

/** The fields by which a response lets a shared cache store it (RFC 9111 and RFC 9213). */
export const CACHE_CONTROL = "cache-control";
export const CDN_CACHE_CONTROL = "cdn-cache-control";

/** @param read returns a header field of the response by its name in lower case. */
export function isForSharedCaches(read: (name: string) => unknown): boolean {
  return allowsReuse(read(CACHE_CONTROL)) || allowsReuse(read(CDN_CACHE_CONTROL));
}

/** Whether a header field shows a caller's limits or counts. */
export function isQuotaField(name: string): boolean {
  return /^(?:x-)?ratelimit/i.test(name);
}

/** With `max-age=0`, a cache asks the application each time, and so gets the headers of the current caller. */
function allowsReuse(value: unknown): boolean {
  if (value === undefined || value === null) return false;

  const directives = String(value).toLowerCase();
  if (/private|no-store|no-cache/.test(directives)) return false;

  const hasLifetime = /max-?age=/.test(directives);
  return hasLifetime ? /max-?age="?0*[1-9]/.test(directives) : directives.includes("public");
}
