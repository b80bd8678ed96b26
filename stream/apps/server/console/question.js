// A question beside the editor's button. Unlike a dialog, it leaves the form in view and editable.

import { byId, element, fill, setText } from "./dom.js";

const box = byId("question");
let answer = null; // settles the open question

/** Show some warnings, and return whether the user goes on in spite of them. `consent` labels the button for that. */
export function ask(question, warnings, consent, takesFocus) {
  fill(byId("question-text"), warnings.map((warning) => element("p", `Warning: ${warning}`)), element("p", question));
  setText(byId("question-yes"), consent);
  byId("question-yes").onclick = () => close(true);
  byId("question-no").onclick = dismissQuestion;
  box.onkeydown = ({ key }) => {
    if (key === "Escape") dismissQuestion();
  };
  box.hidden = false;
  if (takesFocus) byId("question-no").focus();
  box.scrollIntoView({ block: "nearest" });
  return new Promise((resolve) => (answer = resolve));
}

/** Answer no, if a question is open. */
export const dismissQuestion = () => close(false);

function close(isYes) {
  if (box.contains(document.activeElement)) byId(isYes ? "save" : "filter").focus();
  box.hidden = true;
  answer?.(isYes);
  answer = null;
}
