/** Runs asynchronous tasks one at a time, in call order. */
export class SerialQueue {
  /** Settles with the last task, and never rejects. Undefined while no task is running. */
  #last: Promise<void> | undefined;

  get isIdle(): boolean {
    return this.#last === undefined;
  }

  /** Starts `task` synchronously if the queue is idle. A failed task does not affect the later ones. */
  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last === undefined ? task() : this.#last.then(task);
    const end = (): void => {
      if (this.#last === last) this.#last = undefined;
    };
    const last = result.then(end, end);
    this.#last = last;
    return result;
  }

  /** Resolves when the tasks that were queued before this call have settled. */
  async settled(): Promise<void> {
    await this.#last;
  }
}
