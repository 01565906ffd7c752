/** The scenario names and image versions, shared by the launcher and the suite. */
import { parseArgs } from 'node:util';
import { ownVersion } from '../../../common/platform/package-root.ts';

export const VERSION = ownVersion();
export const RELEASED = { commit: 'e4738db3', version: '0.11.0' } as const;
export const SCENARIOS = ['helm', 'kustomize', 'released', 'nodes'] as const;
export type ScenarioName = (typeof SCENARIOS)[number];

/** Returns the scenarios that the command line selects. Exits with 2 if it names an unknown one. */
export function chosenScenarios(args: string[]): readonly ScenarioName[] {
  const { only = [...SCENARIOS] } = parseArgs({ args, options: { only: { type: 'string', multiple: true } } }).values;
  const chosen = SCENARIOS.filter((name) => only.includes(name));
  if (chosen.length === new Set(only).size) return chosen;
  console.error(`usage: npm run test:kubernetes -- [--only ${SCENARIOS.join('|')}]...`);
  return process.exit(2);
}
