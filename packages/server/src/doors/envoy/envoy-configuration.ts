// The section `envoy` of a configuration, after validation.

export interface EnvoyConfiguration {
  /** For the buckets of Envoy's quota filter. */
  readonly quotas?: readonly QuotaRule[];
  /** By the `domain` of Envoy's rate limit filter. */
  readonly domains?: Readonly<Record<string, Domain>>;
}

export interface QuotaRule {
  /** The `domain` of Envoy's quota filter. */
  readonly domain: string;
  /** Entries that the id of the bucket must have. Default: none. */
  readonly bucket?: Readonly<Record<string, string>>;
  readonly policy: string;
  /** The entry whose value is the key. The id must have it. Default: all buckets have the key "all". */
  readonly key?: string;
}

export interface Domain {
  readonly descriptors: readonly DescriptorRule[];
  /** Counts the descriptors that carry their own limit. Without it, the rules decide them. */
  readonly overridePolicy?: string;
  /** Whether responses have `RateLimit` and `RateLimit-Policy`. Default: true. */
  readonly headers?: boolean;
  /** Whether a denied request still takes its costs above 1, in full. Default: false. */
  readonly chargeDenied?: boolean;
}

/** Matches one entry of a descriptor. The rule of the last entry names the policy. */
export interface DescriptorRule {
  readonly key: string;
  /** A value, or a pattern with `*` for any run of characters. Default: every value. */
  readonly value?: string;
  /** Default: no limit. */
  readonly policy?: string;
  /** Whether all matching values have one count. Default: a count for each. */
  readonly shared?: boolean;
  /** Counts IPv6 addresses by their first bits, 32 to 128. Default: the value is no address. */
  readonly ipv6Prefix?: number;
  /** Policies that do not apply to a request that matches this rule. */
  readonly replaces?: readonly string[];
  /** Of all descriptors of a request that match such rules, only one must be admitted. */
  readonly alternative?: boolean;
  /** Rules for the next entry. */
  readonly descriptors?: readonly DescriptorRule[];
}
