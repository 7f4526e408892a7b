// The banners above every page: a lost connection, a degraded service, and the problems of single nodes.

import type { ComponentChildren } from "preact";
import type { NodeStatus } from "../src/node/resources.ts";
import type { Problem } from "./api.ts";
import { type Tone, withCode } from "./components/layout.tsx";
import { withLocalTimes } from "./format.ts";
import { linkTo } from "./routes.ts";
import { useService } from "./service.ts";
import { rangeAround } from "./time-range.ts";

const ISO_TIME = /\d{4}-[\d-]+T[\d:.]+Z/;
const CODE_SPAN = /`[^`]+`/;
const POLICY_IN_PATH = /(?<=policies\.)[\w-]+/;
const CHANGE_NUMBER = /(?<=change )#\d+/;
/** Has a single group, so split() returns plain text at even indexes and references at odd ones. */
const REFERENCE = new RegExp(
  `(${[CODE_SPAN, POLICY_IN_PATH, CHANGE_NUMBER, ISO_TIME].map(({ source }) => source).join("|")})`,
);

export function Warnings({ problem }: { problem: Problem | undefined }) {
  const { nodes, degraded } = useService().status;

  // If one sentence has the start of an outage, the others are its causes or effects, so they link to the same time.
  const outageStart = ISO_TIME.exec(degraded.join())?.[0];
  const degradations = degraded.map((text) => <LinkedSentence text={text} since={outageStart} />);
  const nodeProblems = groupProblems(nodes).map(({ text, since }) => (
    <LinkedSentence text={text} since={since} />
  ));

  return (
    <>
      {problem && (
        <Banner
          title="These figures are out of date"
          tone="bad"
          sentences={[`${problem.detail} Retrying…`]}
        />
      )}
      <Banner title="Degraded" tone="warn" sentences={degradations} maxVisible={2} />
      <Banner title="Needs attention" tone="warn" sentences={nodeProblems} />
    </>
  );
}

/** Returns each problem once, with the names of the nodes that have it, and the earliest time of their problems. */
function groupProblems(nodes: readonly NodeStatus[]) {
  const problems = new Set(nodes.flatMap((node) => node.problems));

  return Array.from(problems, (problem) => {
    const affected = nodes.filter((node) => node.problems.includes(problem));
    const names = affected.map(({ name }) => name).join(", ");
    const [since] = affected.map(({ problemsSince }) => problemsSince).sort();
    return { text: `${names}: ${problem}`, since };
  });
}

interface BannerProps {
  title: string;
  tone: Tone;
  sentences: ComponentChildren[];
  /** Many nodes can fail at once, so further sentences are folded. */
  maxVisible?: number;
}

function Banner({ title, tone, sentences, maxVisible = 1 }: BannerProps) {
  if (sentences.length === 0) return undefined;

  const paragraphs = sentences.map((sentence) => <p>{sentence}</p>);
  const folded = paragraphs.slice(maxVisible);

  return (
    <div class={`notice ${tone}`} role="alert">
      <strong>{title}</strong>
      {paragraphs.slice(0, maxVisible)}
      {folded.length > 0 && (
        <details>
          <summary>{folded.length} more</summary>
          {folded}
        </details>
      )}
    </div>
  );
}

/** Links the policies, changes and times in a sentence. If it has none, it ends in a link to the likely cause. */
function LinkedSentence({ text, since }: { text: string; since: string | undefined }) {
  const { policies } = useService();
  const range = since ? { from: rangeAround(since).from } : {};

  function linkReference(reference: string) {
    if (ISO_TIME.test(reference))
      return <a href={linkTo("", {}, range)}>{withLocalTimes(reference)}</a>;
    if (reference.startsWith("#")) return <a href={linkTo("changes", {}, {})}>{reference}</a>;

    const name = reference.replaceAll("`", "");
    const isPolicy = policies.some((policy) => policy.name === name);
    return isPolicy ? <a href={linkTo("policy", { name }, range)}>{name}</a> : reference;
  }

  const segments = text
    .split(REFERENCE)
    .map((segment, index) => (index % 2 === 0 ? segment : linkReference(segment)));
  const content = segments.map((segment) =>
    typeof segment === "string" ? withCode(segment) : segment,
  );
  const hasLink = segments.some((segment) => typeof segment !== "string");
  if (hasLink) return content;

  const cause = text.includes(" is overloaded: ") ? (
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
