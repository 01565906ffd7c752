/** Records the members' metrics once a minute, and evaluates the shipped alert rules over them with promtool. */
import { readFileSync } from 'node:fs';
import { runRuleTest, sharedRules } from '../../deploy/monitoring/rule-test.ts';

const NAMES_IN_RULES = new Set(readFileSync(sharedRules, 'utf8').match(/\w+/g));

export class MetricHistory {
  /** The values of each series by minute. */
  readonly #series = new Map<string, string[]>();
  #minutes = 0;

  get minutes(): number {
    return this.#minutes;
  }

  /** Adds the next minute: the metrics page of each member. */
  add(pages: readonly string[]): void {
    for (const [member, page] of pages.entries()) {
      for (const [, name = '', labels = '', value = ''] of `up 1\n${page}`.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
        if (!NAMES_IN_RULES.has(name)) continue;
        const series = `${name}{job="quorate",instance="m${member}",${labels}}`;
        const values = this.#series.get(series) ?? [];
        values[this.#minutes] = value;
        this.#series.set(series, values);
      }
    }
    this.#minutes += 1;
  }

  /** Returns the names of the alerts that fired at any time. */
  async firedAlerts(): Promise<readonly string[]> {
    const length = this.#minutes;
    const input = [...this.#series].map(([series, values]) => ({
      series,
      values: Array.from({ length }, (_, minute) => values[minute] ?? 'stale').join(' '),
    }));
    const expr = `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[${length}m]))`;
    try {
      await runRuleTest({
        input_series: input,
        promql_expr_test: [{ expr, eval_time: `${length - 1}m`, exp_samples: [] }],
      });
      return [];
    } catch (error) {
      const names = String(error).match(/(?<=alertname=")\w+/g);
      if (names === null) throw error;
      return names;
    }
  }
}
