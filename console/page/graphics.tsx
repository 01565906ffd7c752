/** The diagram of the cluster, and timelines. The table next to each of them has the same facts as text. */
import type { JSX } from 'preact';
import type { Diagram, Timeline } from '../protocol.ts';
import { Icon, ICONS, timeText } from './cells.tsx';

const NAME_LENGTH_MAX = 14;
const NODE = { width: 124, height: 60 } as const;
const LANES_MAX = 8;

/** Returns the start and the length of the view box along one axis, for nodes of `size` around `centers`. */
function span(centers: readonly number[], size: number): readonly [number, number] {
  return [Math.min(...centers) - size / 2 - 4, Math.max(...centers) - Math.min(...centers) + size + 8];
}

export function DiagramView({ nodes, links }: Diagram): JSX.Element {
  // The members lie on an ellipse that grows with their number.
  const [radiusX, radiusY] =
    nodes.length === 1 ? [0, 0] : [Math.max(124, nodes.length * 40), nodes.length === 2 ? 0 : nodes.length * 26];
  const centers = nodes.map((_, place) => {
    const angle = (2 * Math.PI * (place + (nodes.length % 2 === 0 ? 0.5 : 0))) / nodes.length;
    return { x: radiusX * Math.sin(angle), y: -radiusY * Math.cos(angle) };
  });
  const [left, width] = span(
    centers.map(({ x }) => x),
    NODE.width,
  );
  const [top, height] = span(
    centers.map(({ y }) => y),
    NODE.height,
  );
  const broken = links
    .filter(({ isBroken }) => isBroken)
    .map(({ from, to }) => `${nodes[to]?.name} and ${nodes[from]?.name}`);
  return (
    <figure class="card diagram">
      <svg viewBox={`${left} ${top} ${width} ${height}`} width={width} aria-hidden="true">
        {links.map(({ from, to, isBroken }) => {
          const a = centers[from] ?? { x: 0, y: 0 };
          const b = centers[to] ?? a;
          return (
            <g key={`${from} ${to}`} class={isBroken ? 'link broken' : 'link'}>
              <line x1={a.x} y1={a.y} x2={b.x} y2={b.y} />
              {isBroken && (
                <path
                  class="icon critical"
                  d={ICONS.critical}
                  transform={`translate(${(a.x + b.x) / 2 - 8} ${(a.y + b.y) / 2 - 8})`}
                />
              )}
            </g>
          );
        })}
        {nodes.map(({ name, role, note, tone }, place) => (
          <g
            key={place}
            class={`node ${tone}`}
            transform={`translate(${(centers[place]?.x ?? 0) - NODE.width / 2} ${(centers[place]?.y ?? 0) - NODE.height / 2})`}
          >
            <rect {...NODE} rx="6" />
            <path class={`icon ${tone}`} d={ICONS[tone]} transform="translate(6 7)" />
            <text x="26" y="20" class="name">
              {name.length > NAME_LENGTH_MAX ? `…${name.slice(2 - NAME_LENGTH_MAX)}` : name}
            </text>
            <text x="26" y="36">
              {role}
            </text>
            <text x="26" y="51">
              {note}
            </text>
          </g>
        ))}
      </svg>
      <figcaption class="muted">
        {broken.length > 0
          ? `Broken links: ${broken.join('; ')}`
          : links.length > 0
            ? 'All links work.'
            : 'The cluster has one member.'}
      </figcaption>
    </figure>
  );
}

export function TimelineView({ title, spans }: Timeline): JSX.Element {
  const lanes = [...new Set(spans.map(({ lane }) => lane).toReversed())].slice(0, LANES_MAX).toSorted();
  const start = spans.reduce((min, { from }) => Math.min(min, from), Infinity);
  const end = spans.reduce((max, { to }) => Math.max(max, to), start + 1_000);
  const share = (ms: number): string => `${(100 * ms) / (end - start)}%`;
  const label = (at: number): string => timeText(at, end - start >= 43_200_000);
  return (
    <section>
      <h2>{title}</h2>
      <div class="card timeline" aria-hidden="true">
        {lanes.map((name) => {
          const own = spans.filter(({ lane }) => lane === name);
          return [
            <span key={`name ${name}`} class="state">
              <Icon tone={own.at(-1)?.tone ?? 'neutral'} />
              <span>{name}</span>
            </span>,
            <div key={`lane ${name}`} class="lane">
              {own.map(({ from, to, tone }, place) => (
                <span key={place} class={tone} style={{ left: share(from - start), width: share(to - from) }} />
              ))}
            </div>,
          ];
        })}
        <div class="axis muted">
          <span>{label(start)}</span>
          <span>{label(end)}</span>
        </div>
      </div>
    </section>
  );
}
