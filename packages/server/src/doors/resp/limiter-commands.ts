// TIDEGATE.CHECK and its siblings. Each one reads its arguments, calls the limiter and encodes the result.

import type { Decision, Held, Limiter, Permit, Reservation, ReserveRequest } from "tidegate";
import { requestError } from "tidegate/validation";
import type { Requests } from "../../access/access.ts";
import type { Right } from "../../access/caller.ts";
import type { Command } from "./command.ts";
import { bulk, failure, integer, type Reply } from "./replies.ts";

/** The arguments of a command. `read` returns undefined if they do not match the usage. */
interface Syntax<Input> {
  readonly usage: string;
  readonly read: (parts: readonly string[]) => Input | undefined;
}

/** Creates the commands, by name. */
export function createLimiterCommands(limiter: Limiter): Record<string, Command> {
  return {
    "TIDEGATE.CHECK": command("check", requestWith("ID"), (request) => {
      const decision = limiter.checkNow(request);
      return decision ? decisionReply(decision) : limiter.check(request).then(decisionReply);
    }),
    "TIDEGATE.CHECKEVERY": command("check", EVERY, ({ requests, options }) =>
      limiter.checkEvery(requests, options).then(decisionReply),
    ),
    "TIDEGATE.PEEK": command("check", requestWith(), (request) =>
      limiter.peek(request).then(decisionReply),
    ),
    "TIDEGATE.REFUND": command("hold", requestWith("ID"), (request) =>
      limiter.refund(request).then(decisionReply),
    ),
    "TIDEGATE.RESERVE": command("hold", requestWith("ID", "TTL"), async (request) => {
      const reservation = await limiter.reserve(request);
      return heldReply(reservation, reservation.ttlMs);
    }),
    "TIDEGATE.SETTLE": command("hold", SETTLE, async ({ held, actual }) => {
      const settlement = await limiter.settle(held, actual);
      return `*9\r\n${fieldsOf(settlement)}${integer(settlement.settled)}`;
    }),
    "TIDEGATE.ACQUIRE": command("hold", requestWith("ID"), async (request) => {
      const permit = await limiter.acquire(request);
      return heldReply(permit, permit.leaseMs);
    }),
    "TIDEGATE.RELEASE": command("hold", HELD, (held) => limiter.release(held).then(integer)),
    "TIDEGATE.EXTEND": command("hold", HELD, (held) => limiter.extend(held).then(integer)),
  };
}

function command<Input extends Requests>(
  right: Right,
  { usage, read }: Syntax<Input>,
  ask: (input: Input) => Reply,
): Command {
  return (parts, client) => {
    const input = read(parts);
    if (input === undefined) return failure(`ERR usage: ${parts[0]} ${usage}`);
    client.require(right, input);
    return ask(input);
  };
}

const OPTIONS = { ID: " [ID id]", TTL: " [TTL milliseconds]" };

function requestWith(...options: (keyof typeof OPTIONS)[]): Syntax<ReserveRequest> {
  return {
    usage: `policy key [cost]${options.map((name) => OPTIONS[name]).join("")}`,
    read(parts) {
      if (parts.length < 3) return undefined;
      const hasCost = parts.length % 2 === 0;
      const cost = hasCost ? wholeNumber("cost", parts[3]!) : 1;
      let request: ReserveRequest = { policy: parts[1]!, key: parts[2]!, cost };
      for (let at = hasCost ? 4 : 3; at < parts.length; at += 2) {
        const option = options.find((name) => name === parts[at]!.toUpperCase());
        if (option === undefined) return undefined;
        const value = parts[at + 1]!;
        request =
          option === "ID"
            ? { ...request, id: value }
            : { ...request, ttl: wholeNumber("TTL", value) };
      }
      return request;
    },
  };
}

const EVERY = {
  usage: "policy key cost [policy key cost ...] [ID id]",
  read([, ...rest]: readonly string[]) {
    const requests = [];
    while (rest.length >= 3)
      requests.push({
        policy: rest.shift()!,
        key: rest.shift()!,
        cost: wholeNumber("cost", rest.shift()!),
      });
    if (rest.length === 0) return { requests, options: {} };
    const [option, id] = rest;
    return option!.toUpperCase() === "ID" && id !== undefined
      ? { requests, options: { id } }
      : undefined;
  },
};

const HELD: Syntax<Held> = {
  usage: "policy key id",
  read: (parts) =>
    parts.length === 4 ? { policy: parts[1]!, key: parts[2]!, id: parts[3]! } : undefined,
};

const SETTLE: Syntax<{ held: Held; actual: number }> = {
  usage: "policy key id actual",
  read(parts) {
    const held = HELD.read(parts.slice(0, -1));
    return held && { held, actual: wholeNumber("actual", parts[4]!) };
  },
};

function wholeNumber(field: string, text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw requestError(field, "a whole number of 1 to 15 digits", text);
}

function decisionReply(decision: Decision): string {
  return `*8\r\n${fieldsOf(decision)}`;
}

function heldReply(held: Permit | Reservation, validMs: number): string {
  return `*10\r\n${fieldsOf(held)}${held.allowed ? bulk(held.id) + integer(validMs) : bulk("") + integer(0)}`;
}

/** The names of sources and limits are printable ASCII, so they can be simple strings. */
function fieldsOf({
  allowed,
  limit,
  remaining,
  retryAfterMs,
  resetAfterMs,
  delayMs,
  source,
  limitName,
}: Decision): string {
  return (
    `:${allowed ? 1 : 0}\r\n:${limit}\r\n:${remaining}\r\n:${retryAfterMs ?? -1}\r\n` +
    `:${resetAfterMs}\r\n:${delayMs}\r\n+${source}\r\n+${limitName}\r\n`
  );
}
