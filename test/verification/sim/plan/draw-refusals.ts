/** Decides whether members receive reports that a peer has exited, true ones and false ones. */
import type { Plan } from './plan-types.ts';

/** Other seeds detect a dead leader only by timeout, so that recorded seeds still reproduce. */
export const REFUSAL_SEEDS = { from: 900_000_000, to: 1_000_000_000 } as const;

export function hasRefusals({ seed }: Pick<Plan, 'seed'>): boolean {
  return seed >= REFUSAL_SEEDS.from && seed < REFUSAL_SEEDS.to;
}
