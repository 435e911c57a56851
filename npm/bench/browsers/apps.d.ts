// The interfaces that each library's application implements. `url` is its server; `show` is called after each
// change.

export type Shop = (
  url: string,
  show: () => void,
) => Promise<{
  add(product: string, count: number): void;
  remove(product: string): void;
  like(): void;
  value(): { cart: Record<string, number>; likes: number };
}>;

export type Note = (
  url: string,
  show: () => void,
) => Promise<{
  insert(part: "title" | "body", at: number, text: string): void;
  undo?(): void;
  value(): { title: string; body: string };
}>;
