/** Runs `quoratectl` in this process with a fake Host that captures its output. */
import type { Host } from '../../ctl/core/host.ts';
import { run } from '../../ctl/run.ts';

export interface HostOptions {
  readonly environment?: Readonly<Record<string, string>>;
  readonly input?: string;
  readonly isTerminal?: boolean;
  /** Default: no progress lines, because they depend on time. */
  readonly progressMs?: number;
  /** The command receives SIGINT when this promise resolves. */
  readonly interrupt?: Promise<void>;
}

export interface Outcome {
  readonly output: string;
  /** The undecoded bytes of stdout. */
  readonly bytes: Buffer;
  readonly errors: string;
  readonly code: number;
}

export async function runCtl(args: readonly string[], hostOptions: HostOptions = {}): Promise<Outcome> {
  const { environment = {}, input = '', isTerminal = false, progressMs = Infinity, interrupt } = hostOptions;
  const pieces: Buffer[] = [];
  let errors = '';
  const host: Host = {
    args,
    // A long timeout, because the test machine may be busy.
    environment: { QUORATE_TIMEOUT: '60s', ...environment },
    print: async (data) => void pieces.push(Buffer.from(data as Uint8Array)),
    printError: (text) => {
      errors += text;
    },
    isTerminal,
    progressMs,
    isInputTerminal: false,
    readInput: async () => Buffer.from(input),
    readSecret: () => Promise.reject(new Error('nobody types')),
    onSignal(_names, listener) {
      void interrupt?.then(() => listener('SIGINT'));
      return () => undefined;
    },
  };
  const code = await run(host);
  const bytes = Buffer.concat(pieces);
  return { output: bytes.toString('utf8'), bytes, errors, code };
}
