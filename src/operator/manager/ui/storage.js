// What the browser keeps. Managers under different prefixes of one host keep their values apart.

/** A JSON value in "localStorage" or "sessionStorage". If the browser refuses to store it, it lasts as long as the page. */
export function stored(area, name) {
  const key = `vedette ${location.pathname} ${name}`;
  let unsaved;
  return {
    get() {
      try {
        return unsaved === undefined ? JSON.parse(window[area].getItem(key)) : unsaved;
      } catch {
        return null;
      }
    },
    set(value) {
      try {
        if (value === null) window[area].removeItem(key);
        else window[area].setItem(key, JSON.stringify(value));
        unsaved = undefined;
      } catch {
        unsaved = value;
      }
    },
  };
}
