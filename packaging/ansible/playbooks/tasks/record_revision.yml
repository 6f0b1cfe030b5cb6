---
- name: Record the site's revision
  ansible.builtin.copy:
    content: "{{ tocsin_site.revision }}\n"
    dest: /var/lib/tocsin-setup/site-revision
    mode: "0600"
  changed_when: false
  diff: false
  when: tocsin_is_site | default(false)
