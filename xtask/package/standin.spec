# Packs files that `cargo xtask package` has laid out in the top directory. That command defines the standin_ macros.

# The programs are stripped, and the manual pages compressed.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none

Name: standin
Version: %{standin_version}
Release: 1
Summary: %{standin_summary}
License: MIT OR Apache-2.0
AutoReqProv: no
Requires: glibc >= %{standin_glibc}
Requires: util-linux
Requires(pre): coreutils, grep
Requires(post): coreutils, grep, sed, util-linux, /usr/sbin/useradd

%description
%{standin_description}

%install
cp -al "%{_topdir}/etc" "%{_topdir}/usr" "%{buildroot}"

# The argument of each script is the number of versions that are installed once rpm has finished this step.
%pre -f %{_topdir}/pre

%post
if [ "$1" -eq 1 ]; then
    /usr/lib/standin/lifecycle installed
else
    /usr/lib/standin/lifecycle upgraded
fi

%preun
if [ "$1" -eq 0 ]; then
    /usr/lib/standin/lifecycle removing
fi

%postun
if [ "$1" -eq 0 ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi

%files
%defattr(-,root,root,-)
%config(noreplace) /etc/needrestart/conf.d/50-standin.conf
%config(noreplace) /etc/ufw/applications.d/standin
/usr/bin/*
/usr/sbin/*
/usr/lib/firewalld/services/standin.xml
/usr/lib/standin
/usr/lib/systemd/system/*
/usr/share/standin
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
%doc /usr/share/man/man*/*
%doc /usr/share/doc/standin
%license /usr/share/licenses/standin
