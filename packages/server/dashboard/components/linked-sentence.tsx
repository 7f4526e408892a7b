// The service reports its problems as plain sentences, which the command line prints too. This adds links to them.
// In "change #12 to `api` failed at 2030-01-01T12:00:00Z", the change, the policy and the time each become a link.

import type { PolicyEntry } from "../../src/node/resources.ts";
import { withLocalTimes } from "../format.ts";
import { linkTo } from "../routes.ts";
import { useService } from "../service.ts";
import { rangeAround } from "../time-range.ts";
import { withCode } from "./layout.tsx";

interface Segment {
  kind: "text" | "time" | "change" | "name";
  text: string;
}

/** The time range of the page to which a link leads. */
type LinkRange = Parameters<typeof linkTo>[2];

const ISO_TIME = /\d{4}-[\d-]+T[\d:.]+Z/;
/** The "#12" of "change #12". */
const CHANGE = /(?<=change )#\d+/;
/** What may be the name of a policy: "`api`", or the "api" of "policies.api". */
const NAME = /`[^`]+`|(?<=policies\.)[\w-]+/;
const REFERENCE = new RegExp(`${NAME.source}|${CHANGE.source}|${ISO_TIME.source}`, "g");

const linkToOverview = (range: LinkRange) => linkTo("", {}, range);

/** An overload is caused by the traffic. The page of the nodes explains any other problem. */
const OVERLOAD_PHRASE = " is overloaded: ";

export const findTime = (sentence: string) => ISO_TIME.exec(sentence)?.[0];

/** Links the policies, changes and times in a sentence. If it has none, it ends in a link to the likely cause. */
export function LinkedSentence({ text, since }: { text: string; since: string | undefined }) {
  const { policies } = useService();
  const range: LinkRange = since ? { from: rangeAround(since).from } : {};

  const segments = splitSentence(text);
  const links = segments.map((segment) => toLink(segment, policies, range));
  const content = segments.map((segment, index) => links[index] ?? withCode(segment.text));
  if (links.some((link) => link !== undefined)) return content;

  return (
    <>
      {content} · {linkToCause(text, range)}
    </>
  );
}

/** Returns undefined for plain text, and for a name that is not that of a policy. */
function toLink({ kind, text }: Segment, policies: readonly PolicyEntry[], range: LinkRange) {
  switch (kind) {
    case "text":
      return undefined;
    case "time":
      return <a href={linkToOverview(range)}>{withLocalTimes(text)}</a>;
    case "change":
      return <a href={linkTo("changes", {}, {})}>{text}</a>;
    case "name": {
      const name = text.replaceAll("`", "");
      const isPolicy = policies.some((policy) => policy.name === name);
      return isPolicy ? <a href={linkTo("policy", { name }, range)}>{name}</a> : undefined;
    }
  }
}

function linkToCause(sentence: string, range: LinkRange) {
  const isOverload = sentence.includes(OVERLOAD_PHRASE);
  if (isOverload) return <a href={linkToOverview(range)}>See the traffic</a>;
  return <a href={linkTo("nodes", {}, range)}>See the nodes</a>;
}

/** Splits a sentence into its references and the plain text around them. */
function splitSentence(sentence: string): Segment[] {
  const segments: Segment[] = [];
  let position = 0;
  for (const match of sentence.matchAll(REFERENCE)) {
    const [reference] = match;
    segments.push({ kind: "text", text: sentence.slice(position, match.index) });
    segments.push({ kind: kindOf(reference), text: reference });
    position = match.index + reference.length;
  }
  segments.push({ kind: "text", text: sentence.slice(position) });
  return segments;
}

function kindOf(reference: string): Segment["kind"] {
  if (ISO_TIME.test(reference)) return "time";
  return reference.startsWith("#") ? "change" : "name";
}
