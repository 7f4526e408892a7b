// The errors by which Access rejects calls. Each says what the caller lacks, and how to get it. None shows a token.

import type { IncomingMessage } from "node:http";
import { show } from "tidegate/internal/options";
import { ProblemError } from "../base/problem.ts";
import { ANONYMOUS, type Caller, type Permission } from "./caller.ts";
import type { CallerIndex } from "./caller-index.ts";

/** Apart from those with GET, these are the only admin routes that do not need the permission `admin`. */
const RESET_ROUTES = /\/(reset|unblock)$/;

/** Rejects a call that lacks a token. */
export class TokenNeeded extends ProblemError {
  readonly #reason: string;

  constructor(reason: string, prefix = "Authorization: Bearer") {
    super("unauthenticated", `${reason} Send a token as "${prefix} TOKEN".`);
    this.#reason = reason;
  }

  /** Returns the error for a frontend that takes tokens in another way, such as "AUTH". */
  sentAs(prefix: string): TokenNeeded {
    return new TokenNeeded(this.#reason, prefix);
  }
}

/** Each method counts a rejection, and returns the error to throw. */
export class Rejections {
  readonly counts = { unauthenticated: 0, forbidden: 0 };

  reject(kind: "unauthenticated" | "forbidden", detail: string): ProblemError {
    this.counts[kind] += 1;
    return new ProblemError(kind, detail);
  }

  lacksToken(reason: string): ProblemError {
    this.counts.unauthenticated += 1;
    return new TokenNeeded(reason);
  }

  unknownToken(): ProblemError {
    return this.reject("unauthenticated", "The token is unknown; it may have been revoked.");
  }

  /** For a caller without the permission for the policy that would decide its request. */
  lacksPolicy(
    callers: CallerIndex,
    caller: Caller,
    permission: Permission,
    requested: string | undefined,
  ): ProblemError {
    // If the caller may use the name that it has sent, then no policy has that name, and the default one decides.
    const isDefault = requested === undefined || caller.may(permission, requested);
    const policy = isDefault
      ? "the default policy, which decides requests without a known policy"
      : `the policy ${show(requested)}`;
    return this.#lacksPermission(callers, caller, `"${permission}" for ${policy}`);
  }

  /** For a caller that may not use the admin API at all. */
  notAdmin(callers: CallerIndex, caller: Caller, request: IncomingMessage): ProblemError {
    if (callers.localToken !== undefined && caller.name === ANONYMOUS) {
      return this.lacksToken(
        "This call needs the admin token, which `tidegate token show` prints on the service's machine.",
      );
    }

    const isOpenToReaders = request.method === "GET" || RESET_ROUTES.test(request.url ?? "");
    return this.#lacksPermission(
      callers,
      caller,
      isOpenToReaders ? '"read" or "admin"' : '"admin"',
    );
  }

  #lacksPermission(callers: CallerIndex, caller: Caller, permission: string): ProblemError {
    const need = `This call needs the permission ${permission}.`;

    // Without configured callers, the only token is the admin's, which an application should not get.
    if (callers.isOpen) {
      const remedy = "Grant it under access in the configuration file. See docs/access.md.";
      return this.reject("unauthenticated", `${need} ${remedy}`);
    }
    if (caller.name === ANONYMOUS) return this.lacksToken(need);
    return this.reject(
      "forbidden",
      `The caller "${caller.name}" lacks the permission ${permission}.`,
    );
  }
}
