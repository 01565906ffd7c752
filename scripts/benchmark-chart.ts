/** npm run docs:chart: draws the ratio tables of docs/benchmarks.md as a dot plot with a logarithmic axis. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

interface Dot {
  readonly peer: string;
  readonly ratio: number;
}

/** A section heading has no dots. */
interface Row {
  readonly label: string;
  readonly dots: readonly Dot[];
}

/** These colors stay distinct with color blindness. */
const COLORS: Readonly<Record<string, string>> = {
  etcd: '#0072b2',
  ZooKeeper: '#d55e00',
  'tuned ZooKeeper': '#009e73',
};
const TICKS = [0.03, 0.1, 0.3, 1, 3, 10, 30];
const [WIDTH, LEFT, TOP, ROW_HEIGHT, PIXELS_PER_DECADE] = [860, 240, 84, 24, 196];

export function benchmarkChart(page: string): string {
  const rows = page.split(/^## /m).flatMap(rowsOf);
  const bottom = TOP + rows.length * ROW_HEIGHT;
  const axis = TICKS.flatMap((tick) => [
    `<path d="M${xOf(tick)} ${TOP}V${bottom}" stroke="${tick === 1 ? '#222' : '#ddd'}"/>`,
    text(xOf(tick), TOP - 8, `${tick}×`, 'text-anchor="middle"'),
  ]);
  const legend = Object.keys(COLORS).flatMap((peer, place) => [
    circle(22 + place * 160, 44, peer),
    text(34 + place * 160, 48, peer),
  ]);
  const body = rows.flatMap(({ label, dots }, place) => {
    const y = TOP + (place + 0.5) * ROW_HEIGHT;
    if (dots.length === 0) return [text(16, y + 4, label, 'font-weight="bold"')];
    return [text(28, y + 4, label), ...dots.map(({ ratio, peer }) => circle(xOf(ratio), y, peer))];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${bottom + 12}" font-family="sans-serif" font-size="13">`,
    `<rect width="100%" height="100%" fill="#fff"/><rect x="${LEFT}" y="${TOP}" width="${xOf(1) - LEFT}" height="${bottom - TOP}" fill="#f4f4f4"/>`,
    text(
      16,
      22,
      "Quorate's throughput divided by that of another system. Left of 1×, Quorate is slower.",
      'font-weight="bold"',
    ),
    ...legend,
    ...axis,
    ...body,
    '</svg>\n',
  ].join('\n');
}

/** Returns the heading and the rows of a section's ratio table. */
function rowsOf(section: string): readonly Row[] {
  const table = /^\|.*Quorate \/ etcd.*\n(\|.*\n)+/m.exec(section)?.[0];
  if (table === undefined) return [];
  const [titles = [], , ...loads] = table.trim().split('\n').map(cellsOf);
  const rows = loads.map(([label = '', ...cells]) => ({
    label,
    dots: cells.flatMap((cell, column) => {
      const [, peer = ''] = titles[column + 1]?.split(' / ') ?? [];
      return cell === '' ? [] : [{ peer, ratio: Number.parseFloat(cell) }];
    }),
  }));
  const heading = section.slice(0, section.indexOf(' ('));
  return [{ label: heading, dots: [] }, ...rows];
}

function cellsOf(line: string): readonly string[] {
  return line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim());
}

function xOf(ratio: number): number {
  return Math.round(LEFT + PIXELS_PER_DECADE * Math.log10(ratio / Math.min(...TICKS)));
}

function circle(x: number, y: number, peer: string): string {
  return `<circle cx="${x}" cy="${y}" r="6" fill="${COLORS[peer]}"/>`;
}

function text(x: number, y: number, content: string, attributes = ''): string {
  return `<text x="${x}" y="${y}" ${attributes}>${content}</text>`;
}

if (process.argv[1] === import.meta.filename) {
  const docs = join(import.meta.dirname, '../docs');
  writeFileSync(join(docs, 'benchmarks.svg'), benchmarkChart(readFileSync(join(docs, 'benchmarks.md'), 'utf8')));
}
