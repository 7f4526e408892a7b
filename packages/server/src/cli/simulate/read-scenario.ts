// Reads a scenario from a YAML file. The library validates the values. This file records their positions, so that error
// messages have a line and a column.

import { readFileSync } from "node:fs";
import { type Limit, TidegateError } from "tidegate";
import { type Scenario, validateScenario } from "tidegate-simulator";
import { isMap, isScalar, isSeq } from "yaml";
import { type Problem, sortProblems } from "../../config/problem.ts";
import { readLimits } from "../../config/read-limits.ts";
import { type Field, YamlFile } from "../../config/yaml-file.ts";
import { type LoadLog, type LogStream, readRequests, sayLogOptions } from "./replayed-logs.ts";

const EXAMPLE =
  "{ name: …, duration: 30s, nodes: { count: 5 }, traffic: […], configurations: {…} }";

/** Bounds the values that YAML aliases can multiply. A real scenario has far fewer. */
const MAX_VALUES = 200_000;
const MAX_DEPTH = 8;

/** A valid scenario, and remarks about the logs that it replays. */
export interface ReadScenario {
  readonly scenario: Scenario;
  readonly notes: readonly string[];
}

/**
 * Reads the scenario in `bytes`. Returns all problems if it is invalid.
 * @param name name of the file, for messages.
 * @param load loads the logs that the scenario replays; by default from the file system.
 */
export function readScenario(
  name: string,
  bytes: Uint8Array,
  load: LoadLog = readFileSync,
): ReadScenario | { readonly problems: readonly Problem[] } {
  const file = new YamlFile(name, bytes, EXAMPLE);
  if (file.root === null) return { problems: file.problems };
  const reader = new ScenarioReader(file);
  const top = { path: "", name: "", key: file.root, value: file.root };
  const written = reader.read(top, "", 0) as Scenario;
  // Without a map there is nothing more to check.
  if (typeof written !== "object" || reader.isTooMuch) return { problems: file.problems };
  const notes: string[] = [];
  const value = reader.replayLogs(written, load, (note) => notes.push(note));
  const result = validateScenario(value);
  if ("checked" in result && file.problems.length === 0) return { scenario: value, notes };
  const found = "problems" in result ? result.problems : [];
  const others = found.filter(({ field }) => !reader.wrong.has(field));
  file.reportAll(others.map((one) => ({ ...one, message: sayLogOptions(one.message) })));
  return { problems: sortProblems(file.problems) };
}

class ScenarioReader {
  readonly #file: YamlFile;
  readonly #limits = new Map<object, readonly Limit[] | undefined>();
  #values = 0;
  /** Paths with a problem that is already reported. */
  readonly wrong = new Set<string>();
  isTooMuch = false;

  constructor(file: YamlFile) {
    this.#file = file;
  }

  /**
   * Replaces the logs in the traffic by their requests. An invalid one gets a single request, so that the other options
   * can still be checked.
   */
  replayLogs(scenario: Scenario, load: LoadLog, note: (text: string) => void): Scenario {
    const { traffic } = scenario;
    if (!Array.isArray(traffic)) return scenario;
    const replayed = traffic.map((stream, index) => {
      if (typeof stream !== "object" || stream === null || !("log" in stream)) return stream;
      const { log, fields, ...others } = stream as LogStream;
      try {
        const requests = readRequests(stream, `traffic[${index}]`, load, note);
        return { ...others, requests };
      } catch (error) {
        if (!(error instanceof TidegateError)) throw error;
        this.#file.reportAll([{ field: error.field!, message: error.message }]);
        return { ...others, requests: [{ atMs: 0, key: "unknown" }] };
      }
    });
    return { ...scenario, traffic: replayed };
  }

  /** Converts a field of the file to the value that the library expects. */
  read(field: Field, path: string, depth: number): unknown {
    // Errors of the library name fields by this path, without quotes around unusual names.
    this.#file.register(path, field);
    this.#values += 1;
    if (this.#values > MAX_VALUES || depth > MAX_DEPTH) {
      const message = "the file has more values, or deeper ones, than a scenario may have";
      if (!this.isTooMuch) this.#file.report(field.key, message);
      this.isTooMuch = true;
      return undefined;
    }
    if (/^configurations\..*\.limits$/.test(path)) {
      const limits = this.#readLimits(field);
      if (limits === undefined) this.wrong.add(path);
      return limits;
    }
    const node = this.#file.resolve(field.value);
    if (isMap(node)) return this.#readMap(field, path, depth);
    if (isSeq(node)) {
      return this.#file.readList(field, "a list")!.map((item, index) => {
        return this.read(item, `${path}[${index}]`, depth + 1);
      });
    }
    if (path === "") this.#file.readMap(field, undefined, EXAMPLE);
    if (path === "" || !isScalar(node) || node.value === null) return undefined;
    const value = this.#file.readOption(field);
    if (value === undefined) this.wrong.add(path);
    return value;
  }

  /** Reads limits that several configurations share only once, so that each problem is reported once. */
  #readLimits(field: Field): readonly Limit[] | undefined {
    const node = this.#file.valueNode(field);
    if (!this.#limits.has(node)) this.#limits.set(node, readLimits(this.#file, field));
    return this.#limits.get(node);
  }

  #readMap(field: Field, path: string, depth: number): object {
    const fields = this.#file.readMap(field, undefined, EXAMPLE)!;
    const entries = Array.from(fields, ([name, inner]) => {
      return [name, this.read(inner, path === "" ? name : `${path}.${name}`, depth + 1)] as const;
    });
    return Object.fromEntries(entries);
  }
}
