// Describes a log, and warns if a replay of it may mislead.

import { BlockList, isIP } from "node:net";
import { formatNumber, show } from "tidegate/internal/options";
import { formatCount, formatShare } from "../reports/format-counts.ts";
import { formatLength, formatPeriod } from "../reports/log-times.ts";
import { sum } from "../world/sums.ts";
import type { Log } from "./read-log.ts";

/** With fewer requests, any distribution of callers is plausible. */
const MANY = 100;
/** IP addresses look like proxies if so few of them send this share of the requests. */
const MAX_PRIVATE_PROXIES = 16;
const MAX_PUBLIC_PROXIES = 4;
const MAX = 0.9;
const PRIVATE = /^(10\.|127\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|f[cd]\w\w:)/;
/** Source: https://www.cloudflare.com/ips/. Its Workers also call sites that it does not serve. */
const CLOUDFLARE = `173.245.48.0/20 103.21.244.0/22 103.22.200.0/22 103.31.4.0/22 141.101.64.0/18 108.162.192.0/18
  190.93.240.0/20 188.114.96.0/20 197.234.240.0/22 198.41.128.0/17 162.158.0.0/15 104.16.0.0/13 104.24.0.0/14
  172.64.0.0/13 131.0.72.0/22 2400:cb00::/32 2606:4700::/32 2803:f800::/32 2405:b500::/32 2405:8100::/32
  2a06:98c0::/29 2c0f:f248::/32`;
const CLOUDFLARE_SHARE = 0.1;
const REMEDY =
  'log the IP address of the client, or choose another key, such as the field "forwarded"';

/** Returns lines with the format, the time span, the requests, the callers and the skipped lines. */
export function describeLog(log: Log): string[] {
  const { requests, callers, skipped, lines, durationMs } = log;
  const precision = log.hasWholeSeconds ? ", in whole seconds" : "";
  return [
    `Format: ${log.format}`,
    `Time: ${formatPeriod(log, durationMs)} (${formatLength(durationMs)}${precision})`,
    `Read: ${formatCount(requests.length, "request")} of ${formatCount(callers.size, "caller")}`,
    `Skipped: ${formatNumber(skipped)} of ${formatCount(lines, "line")}`,
  ];
}

/**
 * Yields the reasons to doubt a replay.
 * @internal
 */
export function* remarksOn(log: Log, name: string): Generator<string> {
  if (log.skipped > 0)
    yield `${log.skipped} of ${log.lines} lines of ${name} are skipped; ${log.firstSkipped}`;
  for (const doubt of log.doubts) yield `${name} ${doubt}`;
  const total = log.requests.length;
  if (total <= MANY) return;
  const [firstKey] = log.callers.keys();
  if (log.callers.size >= MAX * total)
    yield `nearly every request of ${name} has a key of its own, such as ${show(firstKey)}; check the key`;
  const addresses = [...log.callers]
    .filter(([key]) => isIP(addressOf(key)))
    .sort((a, b) => b[1] - a[1]);
  const requestsOf = (callers: typeof addresses) => sum(callers.map(([, count]) => count));
  const shareOf = (callers: typeof addresses) =>
    `${formatShare(requestsOf(callers), total)} of the requests of ${name} come from`;
  const proxies = [
    addresses.filter(([key]) => PRIVATE.test(key)).slice(0, MAX_PRIVATE_PROXIES),
    addresses.slice(0, MAX_PUBLIC_PROXIES),
  ].find((callers) => requestsOf(callers) >= MAX * total);
  const ranges = listRanges(CLOUDFLARE);
  const edges = addresses.filter(([key]) => ranges.check(addressOf(key), familyOf(key)));
  if (requestsOf(edges) >= CLOUDFLARE_SHARE * total)
    yield `${shareOf(edges)} Cloudflare's proxies, which are not your callers; ${REMEDY}`;
  else if (proxies !== undefined)
    yield `${shareOf(proxies)} ${proxies.map(([key]) => key).join(" or ")}; if that is a proxy, ${REMEDY}`;
}

const addressOf = (range: string) => range.split("/", 1)[0]!;
const familyOf = (range: string) => (range.includes(":") ? "ipv6" : "ipv4");

function listRanges(text: string): BlockList {
  const ranges = new BlockList();
  for (const range of text.split(/\s+/))
    ranges.addSubnet(addressOf(range), Number(range.split("/")[1]), familyOf(range));
  return ranges;
}
