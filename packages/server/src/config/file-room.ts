// Rejects a configuration that the heap has no room for. V8 would end the process, so each file is judged by its bytes
// before it is parsed. These counts are rough; the policies are weighed exactly once they are loaded.

import type { PolicyOptions } from "tidegate";
import { HeapBudget, OVERRIDE_BYTES, weighPolicies } from "tidegate-control";
import { atOnce } from "tidegate-control/base";
import { formatNumber } from "../base/words.ts";

/** The heap that a key, value, list or map of YAML takes while its file is loaded. */
const YAML_NODE_BYTES = 190;
/** The plan and the separators of a row take no memory of their own. */
const ROW_BYTES = OVERRIDE_BYTES - 8;

const [LF, CR, SPACE, QUOTE, COMMA, DASH, COLON, SEMICOLON, BRACE] = Buffer.from('\n\r ",-:;{');

/** The heap that will hold a configuration. */
export interface HeapTarget {
  /** Default: that of this thread. */
  readonly heapBytes?: number | undefined;
  /** For a reload: the size of the policies and changes that the heap holds already. */
  readonly heldBytes?: number | undefined;
}

/** The room for the files of one load. */
export class FileRoom {
  readonly #heap: HeapBudget;
  readonly #heldBytes: number | undefined;
  #yamlBytes = 0;
  #rowBytes = 0;

  constructor({ heapBytes, heldBytes }: HeapTarget = {}) {
    this.#heap = new HeapBudget(heapBytes);
    this.#heldBytes = heldBytes;
  }

  /**
   * Adds a YAML file to those of this load. Only the rules of Envoy come in several.
   * @throws Error for whyUnreadable().
   */
  requireForYaml(bytes: Uint8Array): void {
    this.#yamlBytes += weighYaml(bytes);
    if (this.#yamlBytes <= this.#heap.maxBytesTo("start")) return;

    // So large a file mostly has overrides, which take less than half of that once they are parsed.
    const advice = this.#heap.advise({ fileBytes: this.#yamlBytes / 2 });
    throw new Error(`it is too large to parse: ${advice}`);
  }

  /**
   * Adds a CSV file with overrides to those of this load.
   * @throws Error for whyUnreadable().
   */
  requireForRows(bytes: Uint8Array): void {
    const lines = countLines(bytes);
    const fileBytes = this.#rowBytes + bytes.length + ROW_BYTES * lines;
    if (fileBytes > this.#maxFileBytes) {
      const advice = this.#heap.advise({ fileBytes });
      throw new Error(`its ${formatNumber(lines)} lines are too many ${this.#purpose}: ${advice}`);
    }
    this.#rowBytes = fileBytes;
  }

  /** Returns a problem if the policies do not fit, or a warning if they fit only once. */
  judge(policies: Readonly<Record<string, PolicyOptions>>): { problem?: string; warning?: string } {
    const fileBytes = atOnce(weighPolicies(policies));
    if (fileBytes <= Math.min(this.#maxFileBytes, this.#heap.maxFileBytes())) return {};

    const advice = this.#heap.advise({ fileBytes });
    return fileBytes > this.#maxFileBytes
      ? { problem: `the policies, plans and overrides are too many ${this.#purpose}: ${advice}` }
      : { warning: `the policies, plans and overrides are too many to reload the file: ${advice}` };
  }

  get #maxFileBytes(): number {
    const atStart = this.#heap.maxBytesTo("start");
    if (this.#heldBytes === undefined) return atStart;
    return Math.min(this.#heap.maxFileBytes(), atStart - this.#heldBytes);
  }

  get #purpose(): string {
    return this.#heldBytes === undefined
      ? "for the memory"
      : "to hold beside the policies in force";
  }
}

/** Counts the lines that have more than separators. A spreadsheet may append a million empty rows. */
export function countLines(bytes: Uint8Array): number {
  let lines = 0;
  let isCounted = false;
  for (let index = 0; index < bytes.length; index += 1) {
    const byte = bytes[index]!;
    if (byte === LF || byte === CR) {
      isCounted = false;
    } else if (
      !isCounted &&
      byte > SPACE! &&
      byte !== COMMA &&
      byte !== SEMICOLON &&
      byte !== QUOTE
    ) {
      isCounted = true;
      lines += 1;
    }
  }
  return lines;
}

/** Estimates the heap that it takes to load a YAML file. */
export function weighYaml(bytes: Uint8Array): number {
  return bytes.length + YAML_NODE_BYTES * countYamlNodes(bytes);
}

/** Estimates the number of keys, values, lists and maps from the punctuation. */
function countYamlNodes(bytes: Uint8Array): number {
  let [pairs, items, maps, commas] = [0, 0, 0, 0];
  for (let index = 0; index < bytes.length; index += 1) {
    const byte = bytes[index];
    if (byte === COMMA) commas += 1;
    else if (byte === BRACE) maps += 1;
    else if (byte === DASH && bytes[index + 1]! <= SPACE!) items += 1;
    else if (byte === COLON && (bytes[index + 1]! <= SPACE! || bytes[index - 1] === QUOTE))
      pairs += 1;
  }
  // In "- { a: 1, b: 2 }", the dash and the brace are one node, and the comma is none.
  return 2 * pairs + Math.max(items, maps) + Math.max(0, commas - pairs);
}
