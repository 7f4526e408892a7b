// The callers of the section `access`, arranged for the lookups of each call.

import { type AccessSettings, type Exposure, findAnonymousGrant } from "./access-settings.ts";
import {
  ANONYMOUS,
  type Caller,
  createCaller,
  includesPermission,
  LOCAL,
  PERMISSIONS,
} from "./caller.ts";
import { hashToken, isSameSecret } from "./token.ts";

const LOCAL_ADMIN = createCaller(LOCAL, [{ permissions: PERMISSIONS }]);

export class CallerIndex {
  /** Whether all callers are anonymous. Then an unknown token is ignored, as it may be meant for a backend. */
  readonly isOpen: boolean;
  readonly allowsAnonymous: boolean;
  readonly anonymous: Caller;
  /** The token of the caller "local". Undefined if the settings name an admin or a reader. */
  readonly localToken: string | undefined;
  readonly #readers = new Set<Caller>();
  readonly #tokens: { readonly hash: string; readonly caller: Caller }[] = [];
  readonly #certificates: { readonly name: string; readonly caller: Caller }[] = [];

  constructor(settings: AccessSettings, exposure: Exposure, openLocalToken: () => string) {
    const callers = Object.entries(settings.access?.callers ?? {});
    const anonymousGrant = findAnonymousGrant(settings, exposure);
    const grantsForAll = anonymousGrant === undefined ? [] : [anonymousGrant];
    this.isOpen = callers.length === 0 && anonymousGrant !== undefined;
    this.allowsAnonymous = anonymousGrant !== undefined;
    this.anonymous = createCaller(ANONYMOUS, grantsForAll);

    for (const [callerName, entry] of callers) {
      const caller = createCaller(callerName, [entry, ...grantsForAll]);
      if (includesPermission(entry.permissions, "read")) this.#readers.add(caller);
      for (const hash of entry.tokenHash ?? []) this.#tokens.push({ hash, caller });
      for (const name of entry.certificate ?? []) this.#certificates.push({ name, caller });
    }

    if (this.#readers.size === 0) {
      this.localToken = openLocalToken();
      this.#readers.add(LOCAL_ADMIN);
    }
  }

  /** The callers that have the permission `read` or `admin` for at least one policy. */
  get readers(): ReadonlySet<Caller> {
    return this.#readers;
  }

  findByToken(token: string): Caller | undefined {
    if (this.localToken !== undefined && isSameSecret(this.localToken, token)) return LOCAL_ADMIN;
    if (this.isOpen) return undefined;

    const sentHash = hashToken(token);
    // All hashes are compared, so the time does not reveal which one matched.
    const [match] = this.#tokens.filter(({ hash }) => isSameSecret(hash, sentHash));
    return match?.caller;
  }

  /** @param names the names in a client's certificate. */
  findByCertificate(names: readonly string[]): Caller | undefined {
    return this.#certificates.find(({ name }) => names.includes(name))?.caller;
  }
}
