/** Shows the difference between two versions of a value: the changed lines, and the changes within them. */
import { diffLines, diffWordsWithSpace } from 'diff';
import type { ComponentChildren, JSX } from 'preact';
import { useMemo } from 'preact/hooks';

/** A diff with more changed lines or words than this is shown as a replacement, so that it cannot freeze the page. */
const EDITS_MAX = { lines: 500, words: 100 } as const;
/** The unchanged lines and characters that are shown before and after a change. */
const CONTEXT = { lines: 3, characters: 40 } as const;
const SIGNS = { ins: '+', del: '-', span: ' ' } as const;

interface Part {
  readonly value: string;
  readonly added?: boolean;
  readonly removed?: boolean;
}

export function Diff({ before, after }: { readonly before: string; readonly after: string }): JSX.Element {
  const hunks = useMemo(() => hunksOf(before, after), [before, after]);
  return (
    <pre class="card value diff">{before === after ? <span class="muted">The value is unchanged.</span> : hunks}</pre>
  );
}

function hunksOf(before: string, after: string): readonly JSX.Element[] {
  const parts = (diffLines(before, after, { maxEditLength: EDITS_MAX.lines }) ?? replacement(before, after)).map(
    (part): Part => ({ ...part, value: part.value.replace(/\n$/, '') }),
  );
  return parts.flatMap((part, place) => {
    const [previous, next] = [parts[place - 1], parts[place + 1]];
    if (part.removed && next?.added) {
      const words = diffWithin(part.value, next.value);
      const [old, current] = [words.filter(({ added }) => !added), words.filter(({ removed }) => !removed)];
      return [hunk('del', old), hunk('ins', current)];
    }
    if (part.added) return previous?.removed ? [] : [hunk('ins', [part])];
    if (part.removed) return [hunk('del', [part])];
    const lines = part.value.split('\n');
    const skipped = lines.length - 2 * CONTEXT.lines;
    if (skipped > 1) lines.splice(CONTEXT.lines, skipped, `... ${skipped} unchanged lines`);
    return [hunk('span', [{ value: lines.join('\n') }])];
  });
}

function replacement(before: string, after: string): readonly Part[] {
  return [
    { value: before, removed: true },
    { value: after, added: true },
  ];
}

/** Compares by words. The common start and end are split off first, because a value such as Base64 is one word. */
function diffWithin(before: string, after: string): readonly Part[] {
  const [old, current] = [Array.from(before), Array.from(after)];
  const shorter = Math.min(old.length, current.length);
  let start = 0;
  while (start < shorter && old[start] === current[start]) start += 1;
  let end = 0;
  while (start + end < shorter && old.at(-1 - end) === current.at(-1 - end)) end += 1;
  const middleOf = (characters: readonly string[]): string => characters.slice(start, characters.length - end).join('');
  const [removed, added] = [middleOf(old), middleOf(current)];
  return [
    { value: old.slice(0, start).join('') },
    ...(diffWordsWithSpace(removed, added, { maxEditLength: EDITS_MAX.words }) ?? replacement(removed, added)),
    { value: old.slice(old.length - end).join('') },
  ].filter(({ value }) => value !== '');
}

/** Renders consecutive lines with their sign. */
function hunk(Tag: keyof typeof SIGNS, parts: readonly Part[]): JSX.Element {
  const sign = `${SIGNS[Tag]} `;
  const contentOf = ({ value, added, removed }: Part): ComponentChildren => {
    if (added || removed) return <mark>{value.replaceAll('\n', `\n${sign}`)}</mark>;
    return value.split('\n').map((line, place) => [place > 0 && `\n${sign}`, shortened(line)]);
  };
  return <Tag>{[sign, ...parts.map(contentOf)]}</Tag>;
}

function shortened(unchanged: string): ComponentChildren {
  const characters = Array.from(unchanged);
  const skipped = characters.length - 2 * CONTEXT.characters;
  if (skipped < CONTEXT.characters) return unchanged;
  return (
    <>
      {characters.slice(0, CONTEXT.characters).join('')}
      <i class="muted"> ... {skipped} unchanged characters ... </i>
      {characters.slice(-CONTEXT.characters).join('')}
    </>
  );
}
