import type { DrillContext } from './context.ts';

export interface DrillOptions {
  /** How long the `no-majority` drill leaves the cluster without a quorum. */
  readonly silenceMs: number;
}

export interface Drill {
  readonly name: string;
  /** The property that the drill checks, printed before it runs. */
  readonly claim: string;
  /** If true, no @quorate/client call may fail, and writes may pause only for leader elections. */
  readonly isSmooth: boolean;
  /** Runs the scenario and throws if an assertion fails. The clients' history is checked afterwards. */
  readonly run: (context: DrillContext, options: DrillOptions) => Promise<void>;
}
