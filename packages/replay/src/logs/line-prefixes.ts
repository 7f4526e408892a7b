// Removes the text that container runtimes, pm2, syslog and grep put around a line of a server's log.

import { stripVTControlCharacters } from "node:util";

const ISO_TIME = String.raw`\d{4}-\d\d-\d\dT\S+`;
const TAG = String.raw`(?<source>[\w./-]+)(?:\[\d+\])?:`;

function definePrefix(kind: string, pattern: string) {
  return { kind, prefix: new RegExp(`^${pattern}`) };
}

/** A line can have several, in this order. */
const PREFIXES = [
  // "access.log.1:", but not a virtual host with its port, as in "my.log.org:80 "
  definePrefix("grep", String.raw`[\w./-]*[._]log\b[\w.-]*:(?!\d* )`),
  // "<14>1 2026-01-31T12:00:00Z host nginx 7 - - "
  definePrefix("syslog", String.raw`<\d+>1 \S+ \S+ (?<source>\S+) \S+ \S+ (?:-|\[.*?\]) `),
  // "Jan 31 12:00:00 host nginx[7]: "
  definePrefix(
    "syslog",
    String.raw`(?:<\d+>)?(?:[A-Z][a-z]{2} +\d+ [\d:.]+|${ISO_TIME}) (?:[^\s"]+ )?${TAG} +`,
  ),
  // "web-1  | "
  definePrefix("Docker Compose", String.raw`(?<source>[\w.-]+?)(?:[-_]\d+)? +\| `),
  // "[pod/web-7d4b/nginx] "
  definePrefix("kubectl", String.raw`\[pod/[^/]+/(?<source>[^\]]+)\] `),
  // "0|shop  | "
  definePrefix("pm2", String.raw`\d+\|(?<source>[^|]+?) *\| `),
  // "2026-01-31T12:00:00Z stdout F ", or with "P" if the line continues
  definePrefix("a pod's file", `${ISO_TIME} std(?:out|err) (?:F|(?<isPartial>P)) `),
  // "2026-01-31T12:00:00: " or "2026-01-31 12:00 +01:00: "
  definePrefix("pm2", String.raw`\d{4}-\d\d-\d\d[T ][\d:.]+(?: ?[+-][\d:]+|Z)?: `),
  // "2026-01-31T12:00:00.123456789Z " of Docker and kubectl. With fewer digits, it would be the time of a line of AWS.
  definePrefix("--timestamps", String.raw`\d{4}-\d\d-\d\dT[\d:]+\.\d{9}(?:Z|[+-][\d:]+) `),
];

/** Most lines have none, and one test is faster than one for each. */
const ANY_PREFIX = new RegExp(
  `^(?:${PREFIXES.map(({ prefix }) => withoutGroupNames(prefix)).join("|")})`,
);

/** Several prefixes have a group "source", and a name may occur only once in a pattern. */
function withoutGroupNames({ source }: RegExp): string {
  return source.replace(/\?<\w+>/g, "?:");
}

/** rsyslog's summary of equal lines. */
const REPEATED = /^message repeated (?<times>\d{1,6}) times: \[ ?(?<line>.*)\]$/;

interface UnwrappedLine {
  /** The line as the server wrote it. */
  readonly line: string;
  /** How often it occurred. */
  readonly times: number;
  /** The service or container that wrote it. */
  readonly source: string | undefined;
}

/** Takes the lines of one log, in order. */
export class LinePrefixes {
  /** The kinds of prefixes so far. */
  readonly kinds = new Set<string>();
  /** A container runtime divides a long line into fragments. These are the ones before the last. */
  #fragments = "";

  /** Returns undefined if there is no line yet: for a fragment that a later line completes, or for 0 repetitions. */
  unwrap(text: string): UnwrappedLine | undefined {
    const colourless = text.includes("\x1b") ? stripVTControlCharacters(text) : text;
    const { rest, source, isFragment } = this.#removePrefixes(this.#readDockerJson(colourless));
    if (isFragment) {
      this.#fragments += rest;
      return undefined;
    }

    const line = this.#fragments + rest;
    this.#fragments = "";
    return readRepetitions(line, source);
  }

  #removePrefixes(line: string): { rest: string; source: string | undefined; isFragment: boolean } {
    let rest = line;
    let source: string | undefined;

    const candidates = ANY_PREFIX.test(line) ? PREFIXES : [];
    for (const { kind, prefix } of candidates) {
      const match = prefix.exec(rest);
      if (match === null) continue;

      this.kinds.add(kind);
      source = match.groups?.source ?? source;
      rest = rest.slice(match[0].length);
      if (match.groups?.isPartial) return { rest, source, isFragment: true };
    }
    return { rest, source, isFragment: false };
  }

  /** Docker's own log file wraps each line in a JSON object. */
  #readDockerJson(text: string): string {
    if (!text.startsWith('{"log":"')) return text;
    try {
      const line = JSON.parse(text).log.trimEnd();
      this.kinds.add("Docker's file");
      return line;
    } catch {
      // The line is cut, and will be reported as unreadable.
      return text;
    }
  }
}

function readRepetitions(line: string, source: string | undefined): UnwrappedLine | undefined {
  const repeated = REPEATED.exec(line)?.groups;
  const times = Number(repeated?.times ?? 1);
  return times === 0 ? undefined : { line: repeated?.line ?? line, times, source };
}
