// The body of a large response.

const CHUNK_LENGTH = 65_536;

/** Collects a long text. It is encoded in chunks, so that no single step takes long. */
export class Output {
  readonly #chunks: Buffer[] = [];
  #text = "";

  add(text: string): void {
    this.#text += text;
    if (this.#text.length < CHUNK_LENGTH) return;
    this.#chunks.push(Buffer.from(this.#text));
    this.#text = "";
  }

  toBuffer(): Buffer {
    return Buffer.concat([...this.#chunks, Buffer.from(this.#text)]);
  }
}
