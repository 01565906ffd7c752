/** ANSI colors for terminals. Color only emphasizes what the text already states. */
const codes = { bold: [1, 22], red: [31, 39], yellow: [33, 39], green: [32, 39], faint: [2, 22] } as const;

export class Paint {
  readonly #isOn: boolean;

  constructor(isOn: boolean) {
    this.#isOn = isOn;
  }

  with(color: keyof typeof codes, text: string): string {
    const [on, off] = codes[color];
    return this.#isOn ? `\x1b[${on}m${text}\x1b[${off}m` : text;
  }
}
