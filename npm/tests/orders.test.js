// The part of a cart that a back end uses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cart } from "quipu-crdt";

/** Returns a back end with the laptop's order for a tea, and the phone's late order, which has raised it to 3. */
function doubleOrder() {
  const [phone, laptop, backEnd] = [new Cart("a"), new Cart("b"), new Cart()];
  laptop.join(phone.add("tea"));
  phone.setQuantity("tea", 3);
  backEnd.join(laptop.checkout());
  return { backEnd, first: backEnd.orders[0], late: phone.checkout() };
}

/** @param {number} quantity */
const teas = (quantity) => [{ product: "tea", quantity, notes: [] }];

test("a late order overlaps a fulfilled one, and is due only the difference", () => {
  const { backEnd, first, late } = doubleOrder();
  backEnd.fulfil(first);
  backEnd.join(late);

  const [{ lines, due, overlaps }] = backEnd.orders;
  assert.deepEqual([lines, due, overlaps], [teas(3), teas(2), [first.id]]);
});

test("`fulfil` records what was due when the order was read", () => {
  const { backEnd, first, late } = doubleOrder();
  backEnd.join(late);
  backEnd.fulfil(JSON.parse(JSON.stringify(first)));

  assert.deepEqual(backEnd.orders[0].due, teas(2));
  assert.throws(() => backEnd.fulfil(first), /not known here/);
});

test("`fulfil` records an order that was cancelled meanwhile, and leaves the rest of a partial shipment due", () => {
  const { backEnd, first, late } = doubleOrder();
  backEnd.cancel(first.id);
  backEnd.fulfil(first);
  backEnd.join(late);
  assert.deepEqual(backEnd.orders[0].due, teas(2));

  backEnd.fulfil({ ...backEnd.orders[0], due: teas(1) });
  assert.deepEqual(backEnd.orders.map(({ due }) => due), [teas(1)]);
});

test("a cancelled order has no duplicates, and `clear` keeps the orders", () => {
  const { backEnd, first, late } = doubleOrder();
  backEnd.cancel(first.id);
  backEnd.join(late);
  backEnd.add("milk");
  backEnd.clear();

  const [{ due, overlaps }] = backEnd.orders;
  assert.deepEqual([backEnd.value, due, overlaps], [[], teas(3), []]);
});
