// The order of search results in the manual. Sphinx gives every page with a matching heading the same score, and then
// sorts by name. Here, the page about the word comes first, and instructions come before references.
var Scorer = {
  score: ([page, title, anchor, , score]) => {
    const stemmer = new Stemmer();
    const stems = (text) => splitQuery(text.toLowerCase()).map((word) => stemmer.stemWord(word));
    const wanted = stems(new URLSearchParams(location.search).get("q") ?? "");
    const isSubject = !anchor && wanted.every((stem) => stems(title).includes(stem));
    return score + (isSubject ? 20 + 10 / stems(title).length : 0) + (page.startsWith("docs/guides/") ? 4 : 0);
  },
  // A scorer replaces these defaults of Sphinx, so it must repeat them.
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
};
