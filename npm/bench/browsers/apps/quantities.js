// A cart as a list of additions. With a number under each product, one of two concurrent additions would be
// lost.

/** @param {{ product: string, count: number }[]} lines */
export function quantities(lines) {
  return lines.reduce(
    (cart, { product, count }) => ({ ...cart, [product]: (cart[product] ?? 0) + count }),
    Object(),
  );
}
