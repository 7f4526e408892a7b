// Identifies callers, and rejects calls without the permission. It never logs a token or puts one into an error.
//
// A caller is known by its token, or else by its client certificate, or else it is anonymous. A service whose access is
// not configured is "open": it reads no tokens, and takes admin calls only from its own machine.

import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Limiter } from "tidegate";
import { show } from "tidegate/internal/options";
import { ProblemError } from "../base/problem.ts";
import { RANK } from "../net/connection.ts";
import type { ConnectionBudget } from "../net/connection-budget.ts";
import { by } from "../telemetry/exposition.ts";
import type { Infrastructure } from "../telemetry/infrastructure.ts";
import type { AccessSettings, Exposure } from "./access-settings.ts";
import { type Caller, createCaller, LOCAL, PERMISSIONS, type Permission } from "./caller.ts";
import { CallerIndex } from "./caller-index.ts";
import { certificateNames } from "./certificate-names.ts";
import { Rejections } from "./rejections.ts";
import { isCrossOrigin, whyNotLocal } from "./request-origin.ts";
import { requiresCertificate } from "./tls-settings.ts";
import { isSameSecret } from "./token.ts";

type Headers = { readonly authorization?: string | undefined };

/** The latest successful identification on a connection. */
interface Identified {
  readonly authorization: string;
  readonly caller: Caller;
}

const NO_POLICY = "";
const ANY_KEY = "";

const LOCAL_ADMIN = createCaller(LOCAL, [{ permissions: PERMISSIONS }]);

/** The methods throw a ProblemError, "unauthenticated" or "forbidden", to reject a call. */
export class Access {
  readonly #rejections = new Rejections();
  readonly #limiter: Pick<Limiter, "describe">;
  /** When connections run short, the budget prefers those whose callers we have accepted. */
  readonly #budget: Pick<ConnectionBudget, "trust">;
  readonly #exposure: Exposure;
  readonly #needsCertificate: boolean;
  #callers: CallerIndex;
  /** This cache saves hashing the token of each call. */
  #lastIdentified = new WeakMap<Socket, Identified>();

  constructor(
    settings: AccessSettings & Exposure,
    limiter: Pick<Limiter, "describe">,
    { budget, metrics }: Infrastructure,
  ) {
    this.#limiter = limiter;
    this.#budget = budget;
    this.#exposure = settings;
    this.#needsCertificate = requiresCertificate(settings);
    this.#callers = new CallerIndex(settings, settings);

    metrics.add(() => [
      {
        name: "rate_limiter_access_rejected_total",
        help: "Calls without valid credentials, or without the permission. They took nothing from any limit.",
        samples: by("reason", this.#rejections.counts),
      },
    ]);
  }

  /** Replaces all callers. It applies to the next call, also on open connections. */
  update(settings: AccessSettings): void {
    this.#callers = new CallerIndex(settings, this.#exposure);
    this.#lastIdentified = new WeakMap();
  }

  /** Returns the caller of a request with these headers. */
  identify(socket: Socket, headers: Headers): Caller {
    const { isOpen, anonymous } = this.#callers;
    if (isOpen && !this.#needsCertificate) {
      this.#budget.trust(socket, RANK.anonymous);
      return anonymous;
    }

    const { authorization = "" } = headers;
    const last = this.#lastIdentified.get(socket);
    if (last !== undefined && isSameSecret(last.authorization, authorization)) return last.caller;

    const token = isOpen ? undefined : readBearerToken(authorization);
    const caller = this.#authenticate(token, certificateNames(socket));
    this.#lastIdentified.set(socket, { authorization, caller });
    this.#budget.trust(socket, caller === anonymous ? RANK.anonymous : RANK.named);
    return caller;
  }

  /** Returns whether the calls of a connection are accepted without a token. */
  needsNoToken(socket: Socket): boolean {
    const { allowsAnonymous } = this.#callers;
    const names = certificateNames(socket);
    if (names === undefined) return allowsAnonymous && !this.#needsCertificate;
    return allowsAnonymous || this.#callers.findByCertificate(names) !== undefined;
  }

  /** Requires the permission for the policy that would decide a request, which may be the default policy. */
  require(caller: Caller, permission: Permission, requested: string | undefined): void {
    const hasAllPolicies = caller.may(permission);
    if (hasAllPolicies) return;

    const deciding = this.#findDecidingPolicy(requested);
    if (!caller.may(permission, deciding ?? requested)) {
      throw this.#rejections.lacksPolicy(this.#callers, caller, permission, requested);
    }

    // The limiter would reject it too, but its error would list the policies of other callers.
    if (deciding === undefined) {
      throw new ProblemError("unknown-policy", `unknown policy ${show(requested)}`, "policy");
    }
  }

  /** Returns the caller of an admin request, if it has the permission `read` or `admin` for at least one policy. */
  admin(request: IncomingMessage): Caller {
    const { isOpen, readers } = this.#callers;
    const caller = this.identify(request.socket, request.headers);

    // A page of another origin does not have the token, but the browser lends it its address and its certificate.
    const usedToken = !isOpen && readBearerToken(request.headers.authorization ?? "") !== undefined;
    if (!usedToken && isCrossOrigin(request)) {
      throw this.#rejections.reject(
        "forbidden",
        "Cross-origin requests to the admin API are not allowed.",
      );
    }

    if (readers.has(caller)) return caller;
    if (isOpen) return this.#requireLocalAdmin(request);
    throw this.#rejections.notAdmin(this.#callers, caller, request);
  }

  #requireLocalAdmin(request: IncomingMessage): Caller {
    const reason = whyNotLocal(request);
    if (reason === undefined) return LOCAL_ADMIN;

    throw this.#rejections.reject(
      "forbidden",
      `Until access is configured, admin calls must come from the service's own machine, but this one ${reason}. ` +
        "Start the service with a token in TIDEGATE_ADMIN_TOKEN, and send that token.",
    );
  }

  /**
   * A token takes precedence over a certificate, because the certificate may be that of a proxy.
   * @param names the names in the client's certificate; undefined if it has no valid one.
   */
  #authenticate(token: string | undefined, names: readonly string[] | undefined): Caller {
    if (names === undefined && this.#needsCertificate) {
      const detail =
        "The connection needs a valid client certificate signed by the CA in tls.clientCa.";
      throw this.#rejections.reject("unauthenticated", detail);
    }

    if (token !== undefined) {
      const caller = this.#callers.findByToken(token);
      if (caller !== undefined) return caller;
      throw this.#rejections.reject(
        "unauthenticated",
        "The token is unknown; it may have been revoked.",
      );
    }

    const caller = names === undefined ? undefined : this.#callers.findByCertificate(names);
    if (caller !== undefined) return caller;
    if (this.#callers.allowsAnonymous) return this.#callers.anonymous;

    const aboutCertificate = names
      ? `, and no caller has the certificate ${show(names.join(", "))}`
      : "";
    throw this.#rejections.lacksToken(`The request has no token${aboutCertificate}.`);
  }

  /** Returns undefined if the policy is unknown and there is no default. */
  #findDecidingPolicy(requested: string | undefined): string | undefined {
    try {
      // Only if it gets a key does describe() fall back to the default policy, as a check does.
      return this.#limiter.describe(requested ?? NO_POLICY, ANY_KEY).name;
    } catch {
      return undefined;
    }
  }
}

/** Other schemes are ignored, because a proxy may forward its own credentials. */
function readBearerToken(authorization: string): string | undefined {
  return /^bearer /i.test(authorization) ? authorization.slice("bearer ".length).trim() : undefined;
}
