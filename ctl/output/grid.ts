/** Renders text tables. Each column is as wide as its widest cell, and nothing is truncated. */
import { oneLine } from '../../common/control-characters.ts';

export interface Column<Row> {
  readonly title: string;
  /** Returns the row's cell in this column. Undefined leaves the cell empty. */
  readonly of: (row: Row) => string | number | undefined;
}

const GAP = '  ';

export function grid<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): string {
  const cellsOf = (row: Row): string[] => columns.map(({ of }) => oneLine(`${of(row) ?? ''}`));
  const lines = [columns.map(({ title }) => title), ...rows.map(cellsOf)];
  const widths = columns.map((_, place) => lines.reduce((max, cells) => Math.max(max, widthOf(cells[place] ?? '')), 0));
  return lines.map((cells) => formatRow(cells, widths)).join('\n');
}

/** Renders aligned `name: value` lines, omitting undefined values. */
export function pairs(facts: readonly (readonly [name: string, value: string | undefined])[]): string {
  const known = facts.filter((fact): fact is readonly [string, string] => fact[1] !== undefined);
  const width = known.reduce((max, [name]) => Math.max(max, name.length), 0);
  return known.map(([name, value]) => `${`${name}:`.padEnd(width + 1)} ${oneLine(value)}`).join('\n');
}

function formatRow(cells: readonly string[], widths: readonly number[]): string {
  const padded = cells.map((cell, place) => cell + ' '.repeat((widths[place] ?? 0) - widthOf(cell)));
  return padded.join(GAP).trimEnd();
}

const WIDE =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|\p{Emoji_Presentation}/u;
const ZERO_WIDTH = /\p{Mn}|\p{Me}|\p{Cf}/u;

/**
 * Returns the width in terminal cells: two for ideographs and emoji, zero for combining marks. The package string-width
 * is 20 times slower on non-ASCII text.
 */
function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  let width = 0;
  for (const character of text) width += ZERO_WIDTH.test(character) ? 0 : WIDE.test(character) ? 2 : 1;
  return width;
}
