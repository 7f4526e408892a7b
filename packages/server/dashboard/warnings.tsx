// The banners above every page: a lost connection, a degraded service, and the problems of single nodes.

import type { ComponentChildren } from "preact";
import type { NodeStatus } from "../src/node/reports/status-resources.ts";
import type { Problem } from "./api.ts";
import type { Tone } from "./components/layout.tsx";
import { findTime, LinkedSentence } from "./components/linked-sentence.tsx";
import { useService } from "./service.ts";

export function Warnings({ problem }: { problem: Problem | undefined }) {
  const { nodes, degraded } = useService().status;

  // If one sentence has the start of an outage, the others are its causes or effects, so they link to the same time.
  const outageStart = findTime(degraded.join());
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
