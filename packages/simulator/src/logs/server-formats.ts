// Splits the lines of access logs in the text formats of web servers, proxies and load balancers.

import { isIP } from "node:net";
import {
  CONVERT_THE_LOG,
  isPresent,
  lastHop,
  SERVER_MESSAGE,
  type SkippedLine,
  type SplitLine,
} from "./line-fields.ts";

const SEVERAL_ADDRESSES = `begins with several addresses, and each can be the client's; ${CONVERT_THE_LOG}`;
const UNKNOWN_PREFIX = `has unknown fields before its time, and no IP address among them; ${CONVERT_THE_LOG}`;

/** The error logs of nginx and Apache. They may quote a request that the access log has too. */
const ERROR_LINE = /^(\d{4}\/\d\d\/\d\d [\d:]+|\[\w{3} \w{3} [^\]]+\]) \[[\w:]+\]/;
/** An IP address, no identity, and a user: "192.0.2.1 - jane". */
const USUAL_CLIENT = /^([\d.]+|[\da-f:]+) - ([\w-]+)$/;
const PORT = /:\d+$/;

const GROUP_NAME = /\?<(\w+)>/g;
const quoted = (name: string) => String.raw`"(?<${name}>[^"\\]*(?:\\.[^"\\]*)*)"`;

/** All groups of these patterns must be named or non-capturing. */
const FORMATS = Object.entries({
  // Apache's common, combined and vhost_combined, which nginx, Traefik and others have too.
  "Apache or nginx":
    String.raw`^(?<client>.+?) \[(?<time>[^\]]+)\] ${quoted("request")} (?<status>\d{1,3}|-) (?<bytes>\d+|-)` +
    `(?: ${quoted("referrer")} ${quoted("agent")}(?: ${quoted("forwarded")})?)?`,
  // AWS Application and Classic Load Balancer. An IPv6 address has no brackets before its port.
  "AWS load balancer":
    String.raw`^(?:\w+ )?(?<time>\d{4}-\S+Z) \S+ (?<address>\S+):\d+ \S+ \S+ \S+ \S+ (?<status>\d{3}|-) \S+ \d+ ` +
    String.raw`(?<bytes>\d+) ${quoted("request")} ${quoted("agent")}`,
  // Envoy, and Istio, which adds fields in the middle and at the end.
  Envoy:
    String.raw`^\[(?<time>[^\]]+)\] ${quoted("request")} (?<status>\d+) .*?\d+ (?<bytes>\d+) \S+ \S+ ` +
    `${quoted("forwarded")} ${quoted("agent")} "[^"]*" ${quoted("host")} "[^"]*"` +
    String.raw`(?: \S+ \S+ \S+ (?<remote>\S+))?`,
  // Its formats for HTTP and for TCP.
  HAProxy:
    String.raw`^(?:<\d+>|\S+: )?(?<address>\S+):\d+ \[(?<time>[^\]]+)\] \S+ \S+/\S+ [-+\d/]+ ` +
    String.raw`(?:(?<status>-?\d+) )?\+?(?<bytes>\d+) (?:[^"]* ${quoted("request")})?`,
  // Without its header.
  CloudFront:
    String.raw`^(?<time>\d{4}-\d\d-\d\d\t[\d:]+)\t\S+\t(?<bytes>\d+)\t(?<address>\S+)\t(?<method>[A-Z]+)\t` +
    String.raw`(?<host>\S+)\t(?<path>\S+)\t(?<status>\d+)`,
}).map(([name, pattern]) => ({
  format: name,
  // Named groups make a match twice as slow, so they become numbered ones.
  pattern: new RegExp(pattern.replace(GROUP_NAME, "")),
  groupIndexes: new Map(
    Array.from(pattern.matchAll(GROUP_NAME), ([, group], index) => [group!, index + 1]),
  ),
}));

type ReadGroup = (name: string) => string | undefined;

/** The fields before the time in Apache's formats, or the reason why they cannot be told apart. */
type ClientFields =
  { readonly fields: Readonly<Record<string, string | undefined>> } | { readonly problem: string };

const NO_CLIENT: ClientFields = { fields: {} };

/** Returns undefined if the line is in none of the formats. */
export function splitServerLine(line: string): SplitLine | SkippedLine | undefined {
  if (ERROR_LINE.test(line)) return SERVER_MESSAGE;

  for (const { format, pattern, groupIndexes } of FORMATS) {
    const match = pattern.exec(line);
    if (match === null) continue;

    return toSplitLine(format, (name) => {
      const index = groupIndexes.get(name);
      return index === undefined ? undefined : match[index];
    });
  }
  return undefined;
}

function toSplitLine(format: string, group: ReadGroup): SplitLine | SkippedLine {
  const clientText = group("client");
  const client = clientText === undefined ? NO_CLIENT : splitClient(clientText);
  if ("problem" in client) return { problem: client.problem, isRequest: true };

  const fields = (written: string) => {
    const name = written.toLowerCase();
    const value = Object.hasOwn(client.fields, name) ? client.fields[name] : readField(group, name);
    if (!isPresent(value)) return undefined;
    return name === "address" || name === "forwarded" ? lastHop(value) : value;
  };
  return { format, names: [], fields };
}

function readField(group: ReadGroup, name: string): string | undefined {
  switch (name) {
    case "time":
      // CloudFront has a tab between the date and the time.
      return group("time")?.replace("\t", " ");
    case "address":
      return ["address", "forwarded", "remote"].map(group).find(isPresent);
    case "method":
      return group("method") ?? group("request")?.split(" ")[0];
    case "path":
      // The query is left out, because it is rarely the same in two requests.
      return group("path") ?? group("request")?.split(" ")[1]?.split("?", 1)[0];
    default:
      return group(name);
  }
}

/**
 * Splits the text before the time: "192.0.2.1 - jane", or "example.org:80 192.0.2.1 - jane" in vhost_combined.
 * Returns a problem for several IP addresses, as in "10.0.0.1 [192.0.2.1] - -", because each can be the client's.
 */
function splitClient(text: string): ClientFields {
  // The usual form needs no search for IP addresses, which takes longer than all the rest of a line.
  const usual = USUAL_CLIENT.exec(text);
  if (usual) {
    const [, address, user] = usual;
    return { fields: { address, user } };
  }

  const allWords = text.split(" ");
  const hasHost = beginsWithHost(allWords);
  const words = hasHost ? allWords.slice(1) : allWords;
  const addresses = words.flatMap((word) => word.split(/[^\w.:]+/)).filter(isAddress);
  if (new Set(addresses).size > 1 || words[0]?.includes(",")) return { problem: SEVERAL_ADDRESSES };

  // After an unknown prefix, the IP address is still followed by the identity and the user.
  const start = words.slice(0, -2).findIndex((word) => addresses.includes(word));
  if (start < 0 && words.length > 3 && words[1] !== "-") return { problem: UNKNOWN_PREFIX };

  const [address, identity, ...user] = words.slice(Math.max(start, 0));
  return {
    fields: { host: hasHost ? allWords[0] : undefined, address, identity, user: user.join(" ") },
  };
}

function beginsWithHost([first = "", second = ""]: readonly string[]): boolean {
  if (isIP(first) !== 0 || first.includes(",")) return false;
  return isIP(second) !== 0 || (PORT.test(first) && second !== "-");
}

function isAddress(word: string): boolean {
  return isIP(word) !== 0 || isIP(word.replace(PORT, "")) !== 0;
}
