/** Collects violations and deduplicates them, because one anomaly can show up in thousands of reads. */
export class Findings {
  readonly #messages = new Map<string, string>();

  /** Records the message, unless one with the same `subject` is already recorded. */
  add(subject: string, message: () => string): void {
    if (!this.#messages.has(subject)) this.#messages.set(subject, message());
  }

  get messages(): readonly string[] {
    return [...this.#messages.values()];
  }
}
