// TIDEGATE.CHECK and its siblings. Each one reads its arguments, calls the limiter and encodes the result.

import type { CheckRequest, Decision } from "tidegate";
import { requestError } from "tidegate/validation";
import {
  CALLS,
  type CallInput,
  type CallParts,
  CHECK_NOW,
  runCall,
  type ServiceCall,
} from "../../calls/calls.ts";
import type { ListRequest } from "../../calls/requests.ts";
import type { RespCommand } from "./command.ts";
import { failure } from "./replies.ts";

/** The arguments of a command. `read` returns undefined if they do not match the usage. */
interface Syntax<Input> {
  readonly usage: string;
  readonly read: (parts: readonly string[]) => Input | undefined;
}

/** Creates the commands, by name. */
export function createLimiterCommands(context: CallParts): Record<string, RespCommand> {
  function command<Input extends CallInput>(
    { usage, read }: Syntax<Input>,
    call: ServiceCall<Input, Promise<Decision>>,
    /** Tried first: it needs no promise. */
    now?: ServiceCall<Input, Decision | undefined>,
  ): RespCommand {
    return (parts, client) => {
      const input = read(parts);
      if (input === undefined) return failure(`ERR usage: ${parts[0]} ${usage}`);
      const caller = client.identify();
      const decision = now && runCall(context, caller, now, input);
      return decision ? replyOf(decision) : runCall(context, caller, call, input).then(replyOf);
    };
  }
  return {
    "TIDEGATE.CHECK": command(WITH_ID, CALLS.check, CHECK_NOW),
    "TIDEGATE.CHECKEVERY": command(EVERY, CALLS.checkEvery),
    "TIDEGATE.PEEK": command(PLAIN, CALLS.peek),
    "TIDEGATE.REFUND": command(WITH_ID, CALLS.refund),
  };
}

const PLAIN: Syntax<CheckRequest> = {
  usage: "policy key [cost]",
  read(parts) {
    if (parts.length < 3 || parts.length > 4) return undefined;
    const cost = parts.length === 4 ? wholeNumber("cost", parts[3]!) : 1;
    return { policy: parts[1]!, key: parts[2]!, cost };
  },
};

const WITH_ID: Syntax<CheckRequest> = {
  usage: `${PLAIN.usage} [ID id]`,
  read(parts) {
    if (parts.length < 5) return PLAIN.read(parts);
    const request = PLAIN.read(parts.slice(0, -2));
    return parts.at(-2)!.toUpperCase() === "ID"
      ? request && { ...request, id: parts.at(-1)! }
      : undefined;
  },
};

const EVERY: Syntax<ListRequest> = {
  usage: "policy key cost [policy key cost ...] [ID id]",
  read([, ...rest]) {
    const requests = [];
    while (rest.length >= 3)
      requests.push({
        policy: rest.shift()!,
        key: rest.shift()!,
        cost: wholeNumber("cost", rest.shift()!),
      });
    if (rest.length === 0) return { requests };
    const [option, id] = rest;
    return option!.toUpperCase() === "ID" && id !== undefined ? { requests, id } : undefined;
  },
};

function wholeNumber(field: string, text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw requestError(field, "a whole number of 1 to 15 digits", text);
}

/** The names of sources and limits are printable ASCII, so they can be simple strings. */
function replyOf({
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
    `*8\r\n:${allowed ? 1 : 0}\r\n:${limit}\r\n:${remaining}\r\n:${retryAfterMs ?? -1}\r\n` +
    `:${resetAfterMs}\r\n:${delayMs}\r\n+${source}\r\n+${limitName}\r\n`
  );
}
