/** The parts of the process that commands may use. Tests substitute a fake. */

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Host {
  readonly args: readonly string[];
  readonly environment: Environment;
  /** Writes data to stdout. Resolves when more may be written, and rejects on errors such as a full disk. */
  print(data: string | Uint8Array): Promise<void>;
  /** Writes notes and errors to stderr. */
  printError(text: string): void;
  /** Whether stdout is a terminal. This affects colors and screen refreshes, but not the data. */
  readonly isTerminal: boolean;
  readonly isInputTerminal: boolean;
  /** The least time between two progress lines on stderr. */
  readonly progressMs: number;
  /** Reads all of stdin. */
  readInput(): Promise<Buffer>;
  /** Prompts for a line without echoing it. */
  readSecret(question: string): Promise<string>;
  /** Calls `listener` for each of these signals, until the returned function is called. */
  onSignal(names: readonly NodeJS.Signals[], listener: (name: NodeJS.Signals) => void): () => void;
}
