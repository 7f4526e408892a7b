// Turns the messages of a quota stream into usages of keys. Envoy sorts its requests into buckets, each with an
// id such as {name: api, user: 42}, and reports how many it has allowed and denied. A rule gives each bucket its key.

import { countedKey, show } from "tidegate/internal/options";
import type { QuotaKey } from "tidegate-envoy-quota";
import type { Caller } from "../../../access/caller.ts";
import { CALLS } from "../../../calls/calls.ts";
import type { ServerCall } from "../../../net/http2/method.ts";
import type { FrontendContext } from "../../frontend.ts";
import type { QuotaRule } from "../envoy-settings.ts";
import type { QuotaKeys } from "./quota-keys.ts";
import {
  type BucketId,
  type BucketReport,
  nameOf,
  readDomain,
  readReports,
} from "./quota-messages.ts";
import { matchQuota } from "./quota-rules.ts";
import type { QuotaTelemetry } from "./quota-telemetry.ts";

type Counts = Omit<BucketReport, "id">;

interface Usage extends Counts {
  readonly bucket: string;
  /** Undefined if no rule matches, so that the bucket is not limited. */
  readonly key: QuotaKey | undefined;
}

/** Yields once for each bucket, so that its consumer can pause. An invalid bucket yields undefined. */
type Usages = Generator<Usage | undefined>;

const INVALID_ID = "a quota bucket gets no limit, because its id is empty or not UTF-8";

export class QuotaUsages {
  readonly #context: FrontendContext;
  readonly #keys: QuotaKeys;
  readonly #telemetry: QuotaTelemetry;
  #rules: readonly QuotaRule[] = [];

  constructor(context: FrontendContext, keys: QuotaKeys, telemetry: QuotaTelemetry) {
    this.#context = context;
    this.#keys = keys;
    this.#telemetry = telemetry;
  }

  setRules(rules: readonly QuotaRule[]): void {
    this.#rules = rules;
  }

  /** Returns the reader of one stream's messages. Its results throw if a message is invalid or not permitted. */
  readerFor(call: ServerCall): (message: Buffer) => Usages {
    const stream = { call, domain: "" };
    return (message) => this.#read(stream, message);
  }

  *#read(stream: { readonly call: ServerCall; domain: string }, message: Buffer): Usages {
    // The protocol requires the domain only in the first message.
    stream.domain ||= readDomain(message);
    const { call, domain } = stream;
    // Identify the caller for each message, because a token may be revoked while its stream is open.
    const caller = this.#context.access.identify(call.socket, call.headers);

    for (const { id, ...counts } of readReports(message)) {
      if (id === undefined) {
        this.#telemetry.problem("invalid", INVALID_ID);
        yield undefined;
      } else {
        const key = this.#accept(caller, domain, id, counts);
        yield { ...counts, bucket: nameOf(id), key };
      }
    }
  }

  /**
   * Adds a bucket's counts to the node's metrics, and returns its key; undefined if no rule matches.
   * @throws ProblemError if the caller may not check the bucket's policy.
   */
  #accept(caller: Caller, domain: string, id: BucketId, counts: Counts): QuotaKey | undefined {
    const match = matchQuota(this.#rules, domain, id);
    if (match === undefined) {
      this.#telemetry.problem("unmatched", describeUnmatched(domain, id));
      return undefined;
    }

    const { access, node } = this.#context;
    access.require(caller, CALLS.check.permission, match.policy);

    const key = countedKey(node.control.policies.hashKey(match.policy, match.key));
    node.telemetry.onQuotaReport(match.policy, key, counts);
    if (counts.denied > 0) node.telemetry.denialLog?.addQuota(match.policy, key, counts.denied);
    return this.#keys.create(match.policy, match.key);
  }
}

/** The values of an id may be secret or personal, so only their names are shown. */
function describeUnmatched(domain: string, id: BucketId): string {
  const names = [...id.keys()].sort().join(", ");
  const bucket = `domain ${show(domain)} with the entries ${show(names)}`;
  return `a bucket of ${bucket} is not limited: no rule of envoy.quotas matches`;
}
