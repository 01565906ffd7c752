/** Records which callbacks register a signal handler. Node.js runs the handler in the async context of that callback. */
export class SignalHandlers<Task extends object> {
  readonly #owners = new WeakSet<Task>();
  readonly #onListener: (event: string | symbol) => void;
  #observers = 0;

  constructor(enclosing: () => readonly Task[]) {
    this.#onListener = (event) => {
      if (String(event).startsWith('SIG')) for (const task of enclosing()) this.#owners.add(task);
    };
  }

  /** Records registrations until the returned function is called. All clients share one listener. */
  observe(): () => void {
    if (this.#observers++ === 0) process.on('newListener', this.#onListener);
    return () => {
      if (--this.#observers === 0) process.off('newListener', this.#onListener);
    };
  }

  has(task: Task): boolean {
    return this.#owners.has(task);
  }
}
