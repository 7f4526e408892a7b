// The options --from and --to.

import { type Command, InvalidArgumentError } from "commander";
import { adviseOnDuration, parseDuration } from "tidegate/internal/options";
import { systemTimers, toIso, toMs } from "tidegate-control/base";

const FORMS = "03:00 in your time zone, 2h for two hours ago, or 2027-01-31T03:00:00Z";
const DAY_MS = 86_400_000;

export function withRange(command: Command, otherwise: string): Command {
  const parse = (text: string) => parseTime(text, toMs(systemTimers.timestamp()));
  return command
    .option(
      "--from <time>",
      `start of the time range, such as ${FORMS} (default: ${otherwise})`,
      parse,
    )
    .option("--to <time>", "end of the time range (default: now)", parse);
}

/** Returns a time in ISO 8601. A time of day stands for the last one that has passed. */
export function parseTime(text: string, nowMs: number): string {
  const [, hours, minutes] = /^([01]?\d|2[0-3]):([0-5]\d)$/.exec(text) ?? [];
  if (hours !== undefined) {
    const on = (dayMs: number) => new Date(dayMs).setHours(Number(hours), Number(minutes), 0, 0);
    return toIso(on(nowMs) <= nowMs ? on(nowMs) : on(nowMs - DAY_MS));
  }
  const isDate = /^\d{4}-/.test(text);
  const remedy = isDate ? undefined : adviseOnDuration(text);
  if (remedy !== undefined) throw new InvalidArgumentError(`It is ambiguous: ${remedy}.`);
  try {
    return toIso(isDate ? toMs(text) : nowMs - parseDuration("time", text));
  } catch {
    throw new InvalidArgumentError(`It must be a time such as ${FORMS}.`);
  }
}
