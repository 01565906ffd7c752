/**
 * Forwards each signal to the command once. A signal that reaches both the lock-holding process and its child that
 * supervises the command (`watchdog`) was sent to every process, as systemd does, so the command has it already.
 */
type Receiver = 'holder' | 'watchdog';

/**
 * How long to delay forwarding a signal to the command, to see if both the lock-holding process and its watchdog child
 * process received it. Keyed by the first receiver. The wait after `watchdog` is longer, because the lock-holding
 * process reports its signal over IPC.
 */
export const DUPLICATE_WAIT_MS = { holder: 250, watchdog: 1_000 } as const;

export class SignalRelay {
  readonly #forward: (name: NodeJS.Signals) => void;
  readonly #pending = new Map<NodeJS.Signals, { readonly receiver: Receiver; readonly timer: NodeJS.Timeout }>();

  constructor(forward: (name: NodeJS.Signals) => void) {
    this.#forward = forward;
  }

  receive(name: NodeJS.Signals, receiver: Receiver): void {
    const pending = this.#pending.get(name);
    clearTimeout(pending?.timer);
    this.#pending.delete(name);
    if (pending !== undefined && pending.receiver !== receiver) return;
    if (pending !== undefined) this.#forward(name);
    const timer = setTimeout(() => {
      this.#pending.delete(name);
      this.#forward(name);
    }, DUPLICATE_WAIT_MS[receiver]);
    this.#pending.set(name, { receiver, timer });
  }
}
