// A *mark* is a Redis key by which a node notices that Redis has lost data. It has the time of its first write, and the
// number of its writes. If that time has changed, or the number has not risen, Redis has lost the mark, and likely
// counts too. It also has the key format of its last writer, which reveals another version of Tidegate.

import { DAY_US } from "../../../platform/time-units.ts";
import { KEY_VERSION } from "../protocol/key.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";

const MARK_TTL_US = DAY_US;

/**
 * Updates a mark, which is the string "SINCE WRITES FORMAT", and returns it with the format of the previous writer.
 * If it finds "1700000000123456 7 x", it stores write 8 with our format, and returns "1700000000123456 8 x".
 * All versions of Tidegate share the mark, so its name and layout must stay.
 */
const UPDATE_MARK = `
local since, writes, format = string.match(redis.call('MGET', KEYS[1])[1] or '', '^(%d+) (%d+) (%w+)$')
since, writes = since or table.concat(redis.call('TIME')), (writes or 0) + 1
redis.call('SET', KEYS[1], since .. ' ' .. writes .. ' ${KEY_VERSION}', 'PX', ${MARK_TTL_US / 1_000})
return since .. ' ' .. writes .. ' ' .. (format or '')`;

interface Mark {
  /** The time of its first write, by Redis' clock. It is only compared. */
  readonly since: string;
  readonly writes: number;
  /** The key format of the previous writer, if it is not ours. */
  readonly otherFormat: string | undefined;
}

interface MarkReading extends Mark {
  readonly readAtUs: number;
}

interface Findings {
  /** The key of the first mark that Redis has lost. */
  readonly lostKey: string | undefined;
  /** A key format that is not ours. If the shards report several, the one in the last reply. */
  readonly otherFormat: string | undefined;
}

export class Marks {
  readonly #commands: RedisCommands;
  /** The marks as last read, by Redis key. */
  readonly #marks = new Map<string, MarkReading>();

  constructor(commands: RedisCommands) {
    this.#commands = commands;
  }

  /** Updates all marks at once, and compares each with its last reading. */
  async update(keys: readonly string[], nowUs: number): Promise<Findings> {
    const lostKeys = new Set<string>();
    let otherFormat: string | undefined;

    const updateOne = async (key: string) => {
      const last = this.#marks.get(key);
      const mark = { ...(await writeMark(this.#commands, key)), readAtUs: nowUs };
      this.#marks.set(key, mark);

      if (last !== undefined && wasLostBetween(last, mark)) lostKeys.add(key);
      otherFormat = mark.otherFormat ?? otherFormat;
    };
    await Promise.allSettled(keys.map(updateOne));

    return { lostKey: keys.find((key) => lostKeys.has(key)), otherFormat };
  }
}

function wasLostBetween(last: MarkReading, next: MarkReading): boolean {
  // After a long time without calls, the mark may simply have expired.
  const shouldExist = next.readAtUs - last.readAtUs < 0.9 * MARK_TTL_US;
  // A new mark has another start. One from an older snapshot has too few writes.
  return shouldExist && (next.since !== last.since || next.writes <= last.writes);
}

export function markKey(prefix: string, tag: string): string {
  return `${prefix}:{${tag}}:mark`;
}

export async function writeMark(commands: RedisCommands, key: string): Promise<Mark> {
  const reply = await commands.send(key, ["EVAL", UPDATE_MARK, "1", key], CALL_TIMEOUT_MS);
  const [since = "", writes, format] = String(reply).split(" ");
  const otherFormat = format && format !== KEY_VERSION ? format : undefined;
  return { since, writes: Number(writes), otherFormat };
}
