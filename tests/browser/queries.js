// What the driver asks of a page. This is one expression, so that it leaves no name behind there.
({
  visible(selector, root = document) {
    return [...root.querySelectorAll(selector)].filter((element) => element.checkVisibility({ visibilityProperty: true }));
  },

  textOf(element) {
    return (element.innerText ?? element.textContent).replaceAll("\u00a0", " ");
  },

  describe(element) {
    const name = [element.localName + (element.id && `#${element.id}`), ...element.classList].join(".");
    return `${name}: ${this.textOf(element).slice(0, 80)}`;
  },

  texts(selector) {
    return this.visible(selector).map((element) => this.textOf(element));
  },

  /** Where a user would aim at an element, and what lies over it there. Null if there is no such element. */
  aimAt(selector, text) {
    const element = this.visible(selector).find((element) => this.textOf(element).includes(text));
    if (!element) return null;

    const aim = () => {
      // The centre of a link that is wrapped may lie between its lines.
      const box = element.getClientRects()[0];
      const x = box.left + box.width / 2;
      const y = box.top + box.height / 2;
      const top = document.elementFromPoint(x, y);
      const obstacle = top ? this.describe(top) : "the edge of the screen";
      return { x, y, obstacle: element.contains(top) ? null : obstacle };
    };
    if (aim().obstacle) element.scrollIntoView({ block: "center", behavior: "instant" });
    return aim();
  },

  overflowing(selector) {
    const containers = this.visible(selector);
    if (containers.length === 0) throw new Error(`nothing matches ${selector}`);

    return containers.flatMap((container) => {
      const { left, right } = container.getBoundingClientRect();
      const sticksOut = (box) => box.width > 0 && (box.left < left - 1 || box.right > right + 1);
      const outside = this.visible("*", container).filter((element) => this.boxesOf(element).some(sticksOut));
      return outside.map((element) => this.describe(element));
    });
  },

  /** An element's box, and those of its own text unless it clips that. */
  boxesOf(element) {
    const boxes = [element.getBoundingClientRect()];
    if (getComputedStyle(element).overflowX !== "visible") return boxes;

    for (const node of element.childNodes) {
      if (node.nodeType !== Node.TEXT_NODE) continue;
      const range = new Range();
      range.selectNode(node);
      boxes.push(range.getBoundingClientRect());
    }
    return boxes;
  },
})
