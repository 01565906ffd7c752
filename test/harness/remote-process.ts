/** Runs a child process that handles requests one at a time, so that the measured code has its own event loop. */
import { type ChildProcess, fork } from 'node:child_process';

type Response = { readonly result: unknown } | { readonly failure: string };

const responseTimeoutMs = 60_000;

export class RemoteProcess<Request extends { readonly kind: string }> {
  readonly #process: ChildProcess;

  /** Forks `file`, which must call `serve`. `nodeArgs` are added to the Node.js flags of this process. */
  constructor(file: string, nodeArgs: readonly string[] = []) {
    this.#process = fork(file, { serialization: 'advanced', execArgv: [...process.execArgv, ...nodeArgs] });
  }

  call<T>(request: Request): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const timer = setTimeout(
        () => settle({ failure: `no response within ${responseTimeoutMs} ms` }),
        responseTimeoutMs,
      );
      const exited = (): void => settle({ failure: 'the child process exited' });
      const settle = (answer: Response): void => {
        clearTimeout(timer);
        this.#process.off('message', settle);
        this.#process.off('exit', exited);
        if ('failure' in answer) reject(new Error(`invalid result: ${request.kind}: ${answer.failure}`));
        else resolve(answer.result as T);
      };
      this.#process.on('message', settle);
      this.#process.on('exit', exited);
      this.#process.send(request);
    });
  }

  end(signal: NodeJS.Signals = 'SIGTERM'): void {
    this.#process.kill(signal);
  }
}

/** Handles the requests of the parent process. Returns a function that reports a failure to the parent. */
export function serve<Request>(answer: (request: Request) => Promise<unknown>): (reason: string) => void {
  const send = (response: Response): void => void process.send?.(response);
  const fail = (reason: string): void => send({ failure: reason });
  process.on('message', (request: Request) => {
    void answer(request).then(
      (result) => send({ result }),
      (error: unknown) => fail(String(error)),
    );
  });
  process.on('uncaughtException', (error) => fail(error.message));
  // Exit when the parent disconnects or crashes.
  process.on('disconnect', () => process.exit());
  return fail;
}
