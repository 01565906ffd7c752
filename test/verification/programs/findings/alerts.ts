/** Evaluates the alerts for stuck work as Prometheus does, on the findings of the leader. */
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';

interface Rule {
  readonly expr: string;
  readonly for?: string;
}

const RULES_FILE = new URL('../../../../deploy/monitoring/quorate-alerts.yaml', import.meta.url);
const rules: readonly Rule[] = parse(readFileSync(RULES_FILE, 'utf8')).groups.flatMap(
  (group: { readonly rules: readonly Rule[] }) => group.rules,
);

function ruleOf(code: string): Rule | undefined {
  return rules.find(({ expr }) => expr.includes(`quorate_work_stuck{problem="${code}"}`));
}

/** Returns the `for` of the alert for a problem code. */
export function pendingMsOf(code: string): number {
  const rule = ruleOf(code);
  const minutes = /^(\d+)m$/.exec(rule?.for ?? '0m')?.[1];
  if (rule === undefined || minutes === undefined) throw new Error(`${code} has no alert with a for in minutes`);
  return Number(minutes) * 60_000;
}

export class Alerts {
  /** The time since which the leader has exported each problem code without a gap. */
  #since = new Map<string, number>();

  /** Returns the codes whose alerts fire. */
  update(codes: readonly string[], now: number): readonly string[] {
    const alerting = codes.filter((code) => ruleOf(code) !== undefined);
    this.#since = new Map(alerting.map((code) => [code, this.#since.get(code) ?? now]));
    return [...this.#since].filter(([code, since]) => now - since >= pendingMsOf(code)).map(([code]) => code);
  }
}
