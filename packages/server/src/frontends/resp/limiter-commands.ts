// TIDEGATE.CHECK and its siblings. Each one reads its arguments, calls the limiter and encodes the result.

import type { CheckRequest, Decision, ResetOptions } from "tidegate";
import { requestError } from "tidegate/internal/options";
import { CALLS, type CallParts, CHECK_NOW, runCall, type ServiceCall } from "../../calls/calls.ts";
import type { CallInput } from "../../calls/requests.ts";
import type { RespCommand } from "./command.ts";
import { failure, OK } from "./replies.ts";

/** The arguments of a command. `read` returns undefined if they do not match the usage. */
interface Syntax<Input> {
  readonly usage: string;
  readonly read: (parts: readonly string[]) => Input | undefined;
}

/** Creates the commands, by name. */
export function createLimiterCommands(context: CallParts): Record<string, RespCommand> {
  function command<Input extends CallInput>(
    { usage, read }: Syntax<Input>,
    call: ServiceCall<Input, Promise<unknown>>,
    /** Tried first: it needs no promise. */
    now?: ServiceCall<Input, Decision | undefined>,
  ): RespCommand {
    return (parts, client) => {
      const input = read(parts);
      if (input === undefined) return failure(`ERR usage: ${parts[0]} ${usage}`);
      const caller = client.identify();
      const decision = now && runCall(context, caller, now, input);
      if (decision) return encodeDecision(decision);
      return runCall(context, caller, call, input).then((result) =>
        result ? encodeDecision(result as Decision) : OK,
      );
    };
  }
  return {
    "TIDEGATE.CHECK": command(LIST, CALLS.check, CHECK_NOW),
    "TIDEGATE.PEEK": command(PLAIN, CALLS.peek),
    "TIDEGATE.REFUND": command(WITH_ID, CALLS.refund),
    "TIDEGATE.RESET": command(RESET, CALLS.reset),
    "TIDEGATE.BLOCK": command(KEY_AND_DURATION, CALLS.block),
    "TIDEGATE.UNBLOCK": command(KEY, CALLS.unblock),
  };
}

const REQUEST = "policy key [cost | UNIT unit amount ...] [PLAN plan]";

const LIST: Syntax<CallInput> = {
  usage: `${REQUEST} [AND policy key ...] [ID id]`,
  read(parts) {
    if (parts.length === 3) return { policy: parts[1]!, key: parts[2]! };
    const rest = parts.slice(1);
    const requests = [];
    do {
      const request = takeRequest(rest);
      if (request === undefined) return undefined;
      requests.push(request);
    } while (takeWord(rest, "AND", 0));
    return withId(requests.length === 1 ? requests[0] : { requests }, rest);
  },
};

const PLAIN: Syntax<CheckRequest> = {
  usage: REQUEST,
  read([, ...rest]) {
    const request = takeRequest(rest);
    return rest.length === 0 ? request : undefined;
  },
};

const WITH_ID: Syntax<CheckRequest> = {
  usage: `${REQUEST} [ID id]`,
  read: ([, ...rest]) => withId(takeRequest(rest), rest),
};

const KEY: Syntax<CheckRequest> = {
  usage: "policy key",
  read: (parts) => (parts.length === 3 ? { policy: parts[1]!, key: parts[2]! } : undefined),
};

const RESET: Syntax<CheckRequest & ResetOptions> = {
  usage: "policy key [LIMIT id] [PREVIOUS]",
  read([, policy, key, ...rest]) {
    const limit = takeWord(rest, "LIMIT", 1) ? rest.shift() : undefined;
    const previous = takeWord(rest, "PREVIOUS", 0);
    return key === undefined || rest.length > 0 ? undefined : { policy, key, limit, previous };
  },
};

const KEY_AND_DURATION: Syntax<CheckRequest & { readonly duration: string | number }> = {
  usage: "policy key duration",
  read: (parts) =>
    parts.length === 4 ? { policy: parts[1]!, key: parts[2]!, duration: parts[3]! } : undefined,
};

/** Removes the arguments of one request from the start of `rest`. */
function takeRequest(rest: string[]): CheckRequest | undefined {
  if (rest.length < 2) return undefined;
  const policy = rest.shift()!;
  const key = rest.shift()!;
  const units: [string, number][] = [];
  while (takeWord(rest, "UNIT", 2))
    units.push([rest.shift()!, wholeNumber("amount", rest.shift()!)]);
  let cost: CheckRequest["cost"];
  if (units.length > 0) cost = Object.fromEntries(units);
  else if (rest.length > 0 && !/^(UNIT|PLAN|AND|ID)$/i.test(rest[0]!))
    cost = wholeNumber("cost", rest.shift()!);
  return { policy, key, cost, plan: takeWord(rest, "PLAN", 1) ? rest.shift() : undefined };
}

/** Removes `word` from the start of `rest` if it is there, with at least `values` arguments after it. */
function takeWord(rest: string[], word: string, values: number): boolean {
  const isThere = rest.length > values && rest[0]!.toUpperCase() === word;
  if (isThere) rest.shift();
  return isThere;
}

/** Returns undefined if the last arguments are anything but an id. */
function withId<Input>(input: Input | undefined, rest: string[]): Input | undefined {
  if (rest.length === 0) return input;
  return rest.length === 2 && takeWord(rest, "ID", 1)
    ? input && { ...input, id: rest[0] }
    : undefined;
}

function wholeNumber(field: string, text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw requestError(field, "a whole number of 1 to 15 digits", text);
}

/** The names of sources and limits are printable ASCII, so they can be simple strings. */
function encodeDecision(decision: Decision): string {
  const { allowed, soft, nearLimit, shadow, onlyHeld = false, source, limitName } = decision;
  const { limit, remaining, retryAfterMs, resetAfterMs, delayMs, nextUnitAfterMs } = decision;
  return (
    `*13\r\n:${+allowed}\r\n:${limit}\r\n:${remaining}\r\n:${retryAfterMs ?? -1}\r\n` +
    `:${resetAfterMs}\r\n:${delayMs}\r\n+${source}\r\n+${limitName}\r\n` +
    `:${+soft}\r\n:${+nearLimit}\r\n:${+shadow}\r\n:${+onlyHeld}\r\n:${nextUnitAfterMs ?? -1}\r\n`
  );
}
