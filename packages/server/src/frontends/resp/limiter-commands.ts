// TIDEGATE.CHECK and its siblings. Each one reads its arguments, calls the limiter and encodes the result.

import type { CheckRequest, Cost, Decision, ResetOptions } from "tidegate";
import { requestError } from "tidegate/internal/options";
import {
  CALLS,
  type CallParts,
  CHECK_NOW,
  runCall,
  runCallNow,
  type ServiceCall,
} from "../../calls/calls.ts";
import type { CallInput } from "../../calls/requests.ts";
import { Arguments } from "./arguments.ts";
import type { RespCommand } from "./command.ts";
import { failure, OK } from "./replies.ts";

/** The arguments of a command. */
interface Syntax<Input> {
  readonly usage: string;
  /**
   * Returns undefined if the arguments do not match the usage.
   * @param argv the name of the command, then its arguments.
   */
  readonly parse: (argv: readonly string[]) => Input | undefined;
}

/** Creates the commands, by name. */
export function createLimiterCommands(context: CallParts): Record<string, RespCommand> {
  /** @param fastPath is tried first, because it needs no promise. */
  function command<Input extends CallInput>(
    { usage, parse }: Syntax<Input>,
    call: ServiceCall<Input, Promise<unknown>>,
    fastPath?: ServiceCall<Input, Decision | undefined>,
  ): RespCommand {
    return (argv, client) => {
      const input = parse(argv);
      if (input === undefined) return failure(`ERR usage: ${argv[0]} ${usage}`);

      const caller = client.identify();
      const decision = fastPath ? runCallNow(context, caller, fastPath, input) : undefined;
      if (decision !== undefined) return encodeDecision(decision);
      return runCall(context, caller, call, input).then((result) =>
        result === undefined ? OK : encodeDecision(result as Decision),
      );
    };
  }

  return {
    "TIDEGATE.CHECK": command(CHECK, CALLS.check, CHECK_NOW),
    "TIDEGATE.PEEK": command(PEEK, CALLS.peek),
    "TIDEGATE.REFUND": command(REFUND, CALLS.refund),
    "TIDEGATE.RESET": command(RESET, CALLS.reset),
    "TIDEGATE.BLOCK": command(BLOCK, CALLS.block),
    "TIDEGATE.UNBLOCK": command(UNBLOCK, CALLS.unblock),
  };
}

const REQUEST_USAGE = "policy key [cost | UNIT unit amount ...] [PLAN plan]";
const KEYWORD = /^(UNIT|PLAN|AND|ID)$/i;

const CHECK: Syntax<CallInput> = {
  usage: `${REQUEST_USAGE} [AND policy key ...] [ID id]`,
  parse(argv) {
    // Most checks have only a policy and a key, so that form skips the parser.
    if (argv.length === 3) return { policy: argv[1], key: argv[2] };

    const args = new Arguments(argv);
    const requests: CheckRequest[] = [];
    do {
      const request = takeRequest(args);
      if (request === undefined) return undefined;
      requests.push(request);
    } while (args.takeFlag("AND"));

    return finishWithId(requests.length === 1 ? requests[0] : { requests }, args);
  },
};

const PEEK: Syntax<CheckRequest> = {
  usage: REQUEST_USAGE,
  parse(argv) {
    const args = new Arguments(argv);
    const request = takeRequest(args);
    return args.remaining === 0 ? request : undefined;
  },
};

const REFUND: Syntax<CheckRequest> = {
  usage: `${REQUEST_USAGE} [ID id]`,
  parse(argv) {
    const args = new Arguments(argv);
    return finishWithId(takeRequest(args), args);
  },
};

const RESET: Syntax<CheckRequest & ResetOptions> = {
  usage: "policy key [LIMIT id] [PREVIOUS]",
  parse(argv) {
    const args = new Arguments(argv);
    if (args.remaining < 2) return undefined;

    const policy = args.take();
    const key = args.take();
    const limit = args.takeOption("LIMIT");
    const previous = args.takeFlag("PREVIOUS");
    return args.remaining === 0 ? { policy, key, limit, previous } : undefined;
  },
};

const BLOCK: Syntax<CheckRequest & { readonly duration: string | number }> = {
  usage: "policy key duration",
  parse(argv) {
    const args = new Arguments(argv);
    if (args.remaining !== 3) return undefined;
    return { policy: args.take(), key: args.take(), duration: args.take() };
  },
};

const UNBLOCK: Syntax<CheckRequest> = {
  usage: "policy key",
  parse(argv) {
    const args = new Arguments(argv);
    if (args.remaining !== 2) return undefined;
    return { policy: args.take(), key: args.take() };
  },
};

function takeRequest(args: Arguments): CheckRequest | undefined {
  if (args.remaining < 2) return undefined;

  const policy = args.take();
  const key = args.take();
  const cost = takeCost(args);
  return { policy, key, cost, plan: args.takeOption("PLAN") };
}

function takeCost(args: Arguments): Cost | undefined {
  const amounts: [unit: string, amount: number][] = [];
  // The keyword needs two more arguments: the unit and its amount.
  while (args.remaining >= 3 && args.takeFlag("UNIT")) {
    amounts.push([args.take(), wholeNumber("amount", args.take())]);
  }
  if (amounts.length > 0) return Object.fromEntries(amounts);

  const next = args.peek();
  if (next === undefined || KEYWORD.test(next)) return undefined;
  return wholeNumber("cost", args.take());
}

/** Adds the optional id at the end of a command. Returns undefined if any other argument is left. */
function finishWithId<Input>(input: Input | undefined, args: Arguments): Input | undefined {
  const id = args.takeOption("ID");
  if (input === undefined || args.remaining > 0) return undefined;
  return id === undefined ? input : { ...input, id };
}

function wholeNumber(field: string, text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw requestError(field, "a whole number of 1 to 15 digits", text);
}

/**
 * Returns an array of 13 elements, in the order that docs/redis-protocol.md lists. Booleans are 0 or 1, and a missing
 * duration is -1. The names of sources and limits are printable ASCII, so they can be simple strings.
 */
function encodeDecision(decision: Decision): string {
  const { allowed, soft, nearLimit, shadow, onlyHeld = false, source, limitName } = decision;
  const { limit, remaining, retryAfterMs, resetAfterMs, delayMs, nextUnitAfterMs } = decision;
  return (
    `*13\r\n:${+allowed}\r\n:${limit}\r\n:${remaining}\r\n:${retryAfterMs ?? -1}\r\n` +
    `:${resetAfterMs}\r\n:${delayMs}\r\n+${source}\r\n+${limitName}\r\n` +
    `:${+soft}\r\n:${+nearLimit}\r\n:${+shadow}\r\n:${+onlyHeld}\r\n:${nextUnitAfterMs ?? -1}\r\n`
  );
}
