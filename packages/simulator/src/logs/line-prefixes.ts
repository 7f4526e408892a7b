// Removes the text that container runtimes, syslog and grep put around a line of a server's log.

import { stripVTControlCharacters } from "node:util";

const ISO_TIME = String.raw`\d{4}-\d\d-\d\dT\S+`;
const TAG = String.raw`(?<source>[\w./-]+)(?:\[\d+\])?:`;

/** A line can have several, in this order. */
const PREFIXES = [
  // The name of a file, but not a virtual host with its port.
  ["grep", String.raw`[\w./-]*[._]log\b[\w.-]*:(?!\d* )`],
  ["syslog", String.raw`<\d+>1 \S+ \S+ (?<source>\S+) \S+ \S+ (?:-|\[.*?\]) `],
  ["syslog", String.raw`(?:<\d+>)?(?:[A-Z][a-z]{2} +\d+ [\d:.]+|${ISO_TIME}) (?:\S+ )?${TAG} +`],
  ["Docker Compose", String.raw`(?<source>[\w.-]+?)(?:[-_]\d+)? +\| `],
  ["kubectl", String.raw`\[pod/[^/]+/(?<source>[^\]]+)\] `],
  ["a pod's file", `${ISO_TIME} std(?:out|err) (?:F|(?<isPartial>P)) `],
  // Docker and kubectl write nanoseconds. The lines of AWS begin with microseconds.
  ["--timestamps", String.raw`\d{4}-\d\d-\d\dT[\d:]+\.\d{9}(?:Z|[+-][\d:]+) `],
].map(([name, pattern]) => ({ kind: name!, prefix: new RegExp(`^${pattern}`) }));

/** Most lines have none, and one test of all prefixes is faster than seven. */
const ANY_PREFIX = new RegExp(
  `^(?:${PREFIXES.map(({ prefix }) => prefix.source.replace(/\?<\w+>/g, "?:")).join("|")})`,
);

/** rsyslog's summary of equal lines. */
const REPEATED = /^message repeated (\d{1,6}) times: \[ ?(.*)\]$/;

/** For the lines of one log, in order. */
export class LinePrefixes {
  /** The kinds of prefixes so far. */
  readonly kinds = new Set<string>();
  /** A runtime divides a long line. */
  #partial = "";

  /** Returns the server's own line, how often it occurred, and the service or container that wrote it. */
  remove(text: string): { line: string; times: number; source: string | undefined } {
    let line = this.#readDockerJson(text.includes("\x1b") ? stripVTControlCharacters(text) : text);
    let source: string | undefined;
    for (const { kind, prefix } of ANY_PREFIX.test(line) ? PREFIXES : []) {
      const found = prefix.exec(line);
      if (found === null) continue;
      this.kinds.add(kind);
      source = found.groups?.source ?? source;
      line = line.slice(found[0].length);
      if (!found.groups?.isPartial) continue;
      this.#partial += line;
      return { line, times: 0, source };
    }
    line = this.#partial + line;
    this.#partial = "";
    const repeated = REPEATED.exec(line);
    return { line: repeated?.[2] ?? line, times: Number(repeated?.[1] ?? 1), source };
  }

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
