/** One parsed response of /metrics. */

export interface Scrape {
  /** The type of each metric, from its TYPE line. */
  readonly types: ReadonlyMap<string, string>;
  /** The value of each series. The key is the metric name with its labels, exactly as exported. */
  readonly series: ReadonlyMap<string, number>;
  /** Time of the scrape, in monotonic milliseconds. */
  readonly at: number;
}

export async function scrape(endpoint: string): Promise<Scrape> {
  const at = performance.now();
  const answer = await fetch(`http://${endpoint}/metrics`);
  const page = await answer.text();
  if (answer.status !== 200) throw new Error(`${endpoint} answers ${answer.status}: ${page}`);
  return { ...parsePage(page), at };
}

export function parsePage(page: string): Omit<Scrape, 'at'> {
  const types = new Map<string, string>();
  const series = new Map<string, number>();
  for (const line of page.split('\n')) {
    const [, name, type] = /^# TYPE (\S+) (\S+)$/.exec(line) ?? [];
    if (name !== undefined && type !== undefined) types.set(name, type);
    else if (line !== '' && !line.startsWith('#')) {
      const end = line.lastIndexOf(' ');
      series.set(line.slice(0, end), Number(line.slice(end + 1).replace('+Inf', 'Infinity')));
    }
  }
  return { types, series };
}

/** Returns the metric name of a series, without labels and without a histogram suffix such as `_bucket`. */
export function metricOf(series: string, { types }: Pick<Scrape, 'types'>): string {
  const name = series.replace(/\{.*$/, '');
  return types.has(name) ? name : name.replace(/_(bucket|sum|count)$/, '');
}
