/** The charts of the overview. The page collects their data while it is open: members keep no time series. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import UPlot from 'uplot';
import type { Sample } from '../protocol.js';
import { clockText } from './cells.js';

/** Five minutes of samples. */
const POINTS_MAX = 150;
const SPAN_SECONDS_MIN = 30;
/** No rate is computed over a longer gap, as after the tab was hidden. */
const GAP_SECONDS_MAX = 15;
const HEIGHT = 120;
const CHARTS = [
  { title: 'Requests', unit: 'per second' },
  { title: 'Latency', unit: 'ms, mean' },
  { title: 'Disk sync', unit: 'ms, 99th percentile' },
  { title: 'Lock waits', unit: 'clients waiting' },
] as const;

interface Point {
  readonly seconds: number;
  readonly sample: Sample;
  /** One value for each of CHARTS. */
  readonly values: readonly (number | null)[];
}

/** Outside the component, so that the history survives a visit to another screen. */
let history: readonly Point[] = [];

function record(sample: Sample): readonly Point[] {
  const last = history.at(-1);
  if (last?.sample === sample) return history;
  const seconds = Date.now() / 1_000;
  const elapsed = seconds - (last?.seconds ?? 0);
  // Totals start again from 0 when a member restarts.
  const before =
    last?.sample.members === sample.members && sample.requests >= last.sample.requests && elapsed < GAP_SECONDS_MAX
      ? last.sample
      : undefined;
  const timed = sample.timedRequests - (before?.timedRequests ?? Infinity);
  const rate = before === undefined ? null : (sample.requests - before.requests) / elapsed;
  const latency = before === undefined || timed <= 0 ? null : Math.max(0, sample.requestMs - before.requestMs) / timed;
  const recent = history.filter((point) => seconds - point.seconds < 2 * POINTS_MAX).slice(1 - POINTS_MAX);
  history = [...recent, { seconds, sample, values: [rate, latency, sample.syncMs, sample.lockWaiters] }];
  return history;
}

export function Charts({ sample }: { readonly sample: Sample }): JSX.Element {
  const points = useMemo(() => record(sample), [sample]);
  return (
    <div class="charts">
      {CHARTS.map((chart, place) => (
        <Chart
          key={chart.title}
          {...chart}
          data={[points.map(({ seconds }) => seconds), points.map(({ values }) => values[place] ?? null)]}
        />
      ))}
    </div>
  );
}

const numberText = (value: number): string => value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 });

interface ChartProps {
  readonly title: string;
  readonly unit: string;
  readonly data: [number[], (number | null)[]];
}

function Chart({ title, unit, data }: ChartProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot | undefined>(undefined);
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const chart = new UPlot(optionsFor(element), data, element);
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(data), [data]);
  const now = data[1].at(-1) ?? null;
  return (
    <figure class="card chart">
      <figcaption>
        <span class="muted">{title}</span>
        <span>
          <strong>{now === null ? '-' : numberText(now)}</strong> <span class="muted">{unit}</span>
        </span>
      </figcaption>
      <div ref={box} aria-hidden="true" />
    </figure>
  );
}

function optionsFor(element: HTMLElement): UPlot.Options {
  // A canvas cannot use CSS variables. These functions run at each draw, so they follow a change of the theme.
  const style = getComputedStyle(element);
  const axis = { stroke: () => style.color, font: `12px ${style.fontFamily}`, ticks: { show: false }, gap: 4 };
  const grid = { stroke: () => style.borderTopColor, width: 1 };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { range: (_, from, to) => [Math.min(from, to - SPAN_SECONDS_MIN), to] },
      y: { range: (_, __, max) => [0, Math.max(max * 1.15, 1)] },
    },
    axes: [
      {
        ...axis,
        size: 20,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map((at) => clockText(at * 1_000)),
      },
      { ...axis, size: 44, space: 28, grid, values: (_, ticks) => ticks.map(numberText) },
    ],
    series: [
      {},
      { stroke: () => style.outlineColor, fill: 'rgb(59 116 217 / 12%)', width: 1.5, points: { show: false } },
    ],
  };
}
