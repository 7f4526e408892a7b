// The lines that a chart can draw. A step is one interval of the history, such as a minute.

import type { Tone } from "../components/layout.tsx";

export type Line = CountLine | LimitLine;

interface CountLine {
  kind: "counts";
  label: string;
  tone: Tone;
  /** One for each step. Null if it was not recorded. */
  counts: (number | null)[];
  /** True if other lines include these counts, so that this line may lie on top of one. */
  isSubset?: boolean;
}

/** A level line. */
export interface LimitLine {
  kind: "limit";
  label: string;
  tone: Tone;
  unitsPerStep: number;
}

const OUTCOMES = [
  { name: "allowed", label: "Allowed", tone: "accent", isSubset: false },
  { name: "denied", label: "Denied", tone: "bad", isSubset: false },
  { name: "degraded", label: "Degraded", tone: "warn", isSubset: true },
  { name: "shadowDenied", label: "Shadow would deny", tone: "muted", isSubset: true },
] as const;

type Point = Partial<Record<(typeof OUTCOMES)[number]["name"], number>> & {
  isUnrecorded?: boolean | undefined;
};

/** Adds up the requests of some policies or keys by their outcome. A subset has a line only if it occurs. */
export function outcomeLines(sources: readonly { points: readonly Point[] }[]): Line[] {
  const stepCount = sources[0]?.points.length ?? 0;
  if (stepCount === 0) return [];

  const lines = OUTCOMES.map(({ name, label, tone, isSubset }): CountLine => {
    const counts = Array.from({ length: stepCount }, (_, step) =>
      sources.some(({ points }) => points[step]?.isUnrecorded)
        ? null
        : sources.reduce((sum, { points }) => sum + (points[step]?.[name] ?? 0), 0),
    );
    return { kind: "counts", label, tone, counts, isSubset };
  });
  return lines.filter(({ counts, isSubset }) => !isSubset || counts.some(Boolean));
}

/** Returns the colour of a tone in the current colour scheme, for drawing on a canvas. */
export const colourOf = (tone: Tone | "border") =>
  getComputedStyle(document.body).getPropertyValue(`--${tone}`);
