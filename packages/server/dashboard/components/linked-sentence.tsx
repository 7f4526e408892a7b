// The service reports its problems as plain sentences, which the command line prints too. This adds links to them.

import { withLocalTimes } from "../format.ts";
import { linkTo } from "../routes.ts";
import { useService } from "../service.ts";
import { rangeAround } from "../time-range.ts";
import { withCode } from "./layout.tsx";

interface Segment {
  kind: "text" | "time" | "change" | "name";
  text: string;
}

const ISO_TIME = /\d{4}-[\d-]+T[\d:.]+Z/;
/** The "#12" of "change #12". */
const CHANGE = /(?<=change )#\d+/;
/** What may be the name of a policy: "`api`", or the "api" of "policies.api". */
const NAME = /`[^`]+`|(?<=policies\.)[\w-]+/;
const REFERENCE = new RegExp(`${NAME.source}|${CHANGE.source}|${ISO_TIME.source}`, "g");

/** An overload is caused by the traffic. The page of the nodes explains any other problem. */
const OVERLOAD_PHRASE = " is overloaded: ";

export const findTime = (sentence: string) => ISO_TIME.exec(sentence)?.[0];

/** Links the policies, changes and times in a sentence. If it has none, it ends in a link to the likely cause. */
export function LinkedSentence({ text, since }: { text: string; since: string | undefined }) {
  const { policies } = useService();
  const range = since ? { from: rangeAround(since).from } : {};

  function toLink(segment: Segment) {
    if (segment.kind === "time")
      return <a href={linkTo("", {}, range)}>{withLocalTimes(segment.text)}</a>;
    if (segment.kind === "change") return <a href={linkTo("changes", {}, {})}>{segment.text}</a>;

    const name = segment.text.replaceAll("`", "");
    const isPolicy = segment.kind === "name" && policies.some((policy) => policy.name === name);
    return isPolicy ? <a href={linkTo("policy", { name }, range)}>{name}</a> : undefined;
  }

  const segments = splitSentence(text);
  const content = segments.map((segment) => toLink(segment) ?? withCode(segment.text));
  if (segments.some(toLink)) return content;

  const cause = text.includes(OVERLOAD_PHRASE) ? (
    <a href={linkTo("", {}, range)}>See the traffic</a>
  ) : (
    <a href={linkTo("nodes", {}, range)}>See the nodes</a>
  );

  return (
    <>
      {content} · {cause}
    </>
  );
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
