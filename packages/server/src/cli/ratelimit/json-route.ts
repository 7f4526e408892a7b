// POST /json: Envoy's request and response in the JSON form of protobuf. As in envoyproxy/ratelimit, the status is 200,
// 429, or 400 for every error.

import { describeProblem } from "tidegate/internal/options";
import {
  convert,
  flag,
  list,
  optional,
  parse,
  refine,
  section,
  text,
  whole,
  word,
} from "tidegate-schema";
import { ProblemError, toProblemError } from "../../base/problem.ts";
import type { RateLimitService } from "../../frontends/envoy/rate-limit-service.ts";
import { fromStruct } from "../../frontends/envoy/struct.ts";
import { MAX_UINT32, UNITS } from "../../frontends/envoy/units.ts";
import type { FrontendContext } from "../../frontends/frontend.ts";
import { receiveJsonOfAnyType } from "../../net/http/receive-json.ts";
import type { AnsweringRoute } from "../../net/http/router.ts";
import { AS_OBJECT, REQUEST, RESPONSE } from "./messages.ts";

const count = whole(0, MAX_UINT32);
const unit = word(UNITS.map(({ name }) => name.toUpperCase()));
const entry = section({ key: text(), value: optional(text()) }, '{ "key": "user" }');
const descriptor = section(
  {
    entries: list(entry, "a list of entries"),
    limit: optional(section({ requestsPerUnit: optional(count), unit }, '{ "unit": "DAY" }')),
    hitsAddend: optional(convert(count, (value) => ({ value }))),
    isNegativeHits: optional(flag),
  },
  '{ "entries": [] }',
);
const schema = section(
  {
    domain: text("a domain", /./),
    descriptors: refine(list(descriptor, "a list of descriptors"), (all, report) => {
      if (all.length === 0) report({ path: [], wrong: "must not be empty" });
    }),
    hitsAddend: optional(count),
  },
  '{ "domain": "edge", "descriptors": [] }',
);

/** The JSON of protobuf allows the names of the proto file, numbers in quotes, and null for a field that is not set. */
function normalize(json: unknown, depth = 0): unknown {
  if (typeof json !== "object" || json === null || depth > 4) return json;
  if (Array.isArray(json)) return json.map((element) => normalize(element, depth + 1));
  const entries = Object.entries(json).flatMap(([key, value]) => {
    const name = key.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
    const isNumber = /^(hitsAddend|requestsPerUnit)$/.test(name) && typeof value === "string";
    return value === null ? [] : [[name, isNumber ? Number(value) : normalize(value, depth + 1)]];
  });
  return Object.fromEntries(entries);
}

export function createJsonRoute(
  service: RateLimitService,
  context: FrontendContext,
): AnsweringRoute {
  const answer: AnsweringRoute["answer"] = async (request) => {
    const { socket, headers } = request;
    try {
      // The examples of envoyproxy/ratelimit call curl without a type.
      const json = await receiveJsonOfAnyType(request);
      const { value, problems } = parse(schema, normalize(json));
      if (problems[0]) throw new ProblemError("invalid-request", describeProblem(problems[0]));
      const message = Buffer.from(REQUEST.encode(REQUEST.fromObject(value!)).finish());
      const call = { socket, head: { authorization: headers.authorization }, metadata: [] };
      const decoded = RESPONSE.decode(await service.respond(message, call));
      const { dynamicMetadata, ...response } = RESPONSE.toObject(decoded, AS_OBJECT);
      for (const status of response.statuses ?? []) {
        status.durationUntilReset &&= `${status.durationUntilReset.seconds ?? 0}s`;
        if (status.currentLimit)
          status.currentLimit.unitMultiplier &&= status.currentLimit.unitMultiplier.value;
      }
      response.dynamicMetadata = dynamicMetadata && fromStruct(dynamicMetadata);
      return { status: response.overallCode === "OK" ? 200 : 429, body: JSON.stringify(response) };
    } catch (error) {
      const body = `${toProblemError(error, context.unexpected).message}\n`;
      return { status: 400, body, headers: { "Content-Type": "text/plain; charset=utf-8" } };
    }
  };
  return { method: "POST", answer };
}
